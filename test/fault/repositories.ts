// A repository with three snapshots, and a comparison of what a damaged copy of it restores with what they had.

import { expect } from 'vitest';
import type { BackupRepository } from '../../src/backup/repository.js';
import { restoreAll } from '../../src/backup/restore-all.js';
import { BackupSnapshot } from '../../src/backup/snapshot.js';
import { type Digest, hashHex } from '../../src/base/digest.js';
import { type CairnError, errorCode } from '../../src/base/errors.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { seededRandom } from '../support/simulation/random.js';
import { backUp, type Contents, contentsOf, type Original, openOriginal } from '../support/stores/backups.js';
import { MemoryStore } from '../support/stores/memory-store.js';

export interface BackedUp {
  readonly original: Original;
  /** Of each snapshot, oldest first. */
  readonly contents: readonly Contents[];
}

/** The snapshots have several nodes and metadata pages, and blobs with files or objects of their own. */
export async function backUpThrice(open: () => Promise<BackupRepository>): Promise<BackedUp> {
  const original = await openOriginal();
  const random = seededRandom(1);
  const contents: Contents[] = [];
  for (const day of [1, 2, 3]) {
    for (let i = 0; i < 30; i++) {
      await original.files.upload(`day-${day}/${i}`, random.bytes(40));
      await original.store.write(random.bytes(40));
    }
    if (day === 2) await original.store.write(random.bytes(1_100_000));
    const repository = await open();
    await backUp(original, repository);
    await repository.finish();
    await repository.close();
    contents.push(await contentsOf(original.plain, original.kv));
  }
  return { original, contents };
}

export interface Outcome {
  /** The hashes of the blobs that the restore lacks. */
  readonly blobs: readonly string[];
  readonly rows: readonly string[];
  readonly messages: string;
}

/** Restores a snapshot, and expects nothing wrong in it and nothing to be missing unnamed. Undefined if its root is lost. */
export async function restoreNamingLosses(
  repository: BackupRepository,
  { contents }: BackedUp,
  number: number,
): Promise<Outcome | undefined> {
  const errors: CairnError[] = [];
  const named = await repository.find(String(number));
  const opening = BackupSnapshot.open(repository.store, named, (error) => errors.push(error));
  const snapshot = await opening.catch((error: CairnError) => {
    expect([error.code, error.message]).toEqual(['corrupt', expect.stringContaining(hashHex(named.tree))]);
  });
  if (!snapshot) return undefined;
  const [store, kv] = [new MemoryStore(), await openMemoryKv()];
  const to = { store, kv, keyRecords: { write: async () => {} }, isRunning: false };
  const progress = { expect: () => {}, advance: () => {} };
  const { signal } = new AbortController();
  errors.push(...(await restoreAll({ snapshot, kinds: dataKinds, from: repository.source, to, signal, progress })));
  expect(errors.filter((error) => errorCode(error) !== 'corrupt')).toEqual([]);

  const [got, want] = [await contentsOf(store, kv), contents[number - 1]!];
  const messages = errors.map(({ message }) => message).join('\n');
  if (errors.length === 0) expect(got).toEqual(want);
  expect(got.rows.filter((row) => !want.rows.includes(row))).toEqual([]);
  expect(got.blobs.filter((blob) => !want.blobs.some((each) => each.startsWith(blob.slice(0, 64))))).toEqual([]);
  const hashes = new Set(got.blobs.map((blob) => blob.slice(0, 64)));
  const blobs = want.blobs.map((blob) => blob.slice(0, 64)).filter((hash) => !hashes.has(hash));
  // A message names ten blobs, and counts the others.
  if (blobs.length <= 10) for (const hash of blobs) expect(messages).toMatch(new RegExp(`${hash}|the node`));
  const rows = want.rows.filter((row) => !got.rows.includes(row));
  const ranges = [...messages.matchAll(/lost its metadata rows(?: after "(.*?)")?(?: and)?(?: before "(.*?)")?:/g)];
  const isNamed = (key: string) => ranges.some(([, after = '', before = '~']) => after < key && key < before);
  expect(rows.filter((row) => !isNamed(row.split(' ')[0]!))).toEqual([]);
  return { blobs, rows, messages };
}

export const noLoss: Outcome = { blobs: [], rows: [], messages: '' };

/** Closes the repository afterwards. */
export async function check(repository: BackupRepository) {
  try {
    return await repository.check(new AbortController().signal, { expect: () => {}, advance: () => {} });
  } finally {
    await repository.close();
  }
}

/** Expects the next backup, with a prune of all others, to leave an intact repository. */
export async function expectRepaired(
  open: (isWritable: boolean) => Promise<BackupRepository>,
  backedUp: BackedUp,
  damaged: readonly Digest[],
): Promise<void> {
  const writer = await open(true);
  // As the command does after a check, because a reader cannot record damage in a bucket.
  await writer.verify(damaged, new AbortController().signal);
  const { taken, losses } = await backUp(backedUp.original, writer);
  expect(losses).toEqual([]);
  await writer.prune({ last: 1 });
  await writer.finish();
  await writer.close();
  const reader = await open(false);
  const contents = Array.from({ length: taken.version }, () => backedUp.contents.at(-1)!);
  expect(await restoreNamingLosses(reader, { ...backedUp, contents }, taken.version)).toEqual(noLoss);
  expect((await check(reader)).errors).toEqual([]);
}
