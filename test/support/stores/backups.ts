// Helpers that back up an in-memory store to a repository and restore it.

import { fingerprintsOf } from '../../../src/backup/fingerprint.js';
import { BackupRepository, type RepositoryStore } from '../../../src/backup/repository.js';
import { restoreAll } from '../../../src/backup/restore-all.js';
import { allBlobs, BackupSnapshot } from '../../../src/backup/snapshot.js';
import { type BackupSource, takeBackup } from '../../../src/backup/take-backup.js';
import { systemClock } from '../../../src/base/clock.js';
import { type Digest, hashHex } from '../../../src/base/digest.js';
import { systemRandom } from '../../../src/base/random.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { ensureClusterId } from '../../../src/cluster/cluster-id.js';
import { everyKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { dataKinds } from '../../../src/server/data-kinds.js';
import { sourceOver } from '../../../src/store/copy/copy-source.js';
import { openMemoryKv, openRetained } from '../servers/retained.js';
import { MemoryStore } from './memory-store.js';

export type Original = Awaited<ReturnType<typeof openOriginal>>;

/** A store that can be backed up. */
export async function openOriginal() {
  const original = await openRetained();
  await ensureClusterId(original.kv, systemRandom);
  return original;
}

/** Opens a backup repository, in memory by default. */
export async function openRepositoryIn(given?: RepositoryStore): Promise<BackupRepository> {
  const inMemory = async () => {
    const [store, kv] = [new MemoryStore(), await openMemoryKv()];
    return { store, kv, compact: async () => {}, close: async () => {} };
  };
  return BackupRepository.open({
    ...(given ?? (await inMemory())),
    clock: systemClock,
    random: systemRandom,
    kinds: dataKinds,
  });
}

export interface BackUpOptions {
  /** Wraps the backup source. */
  readonly adapt?: (source: BackupSource) => BackupSource;
  readonly signal?: AbortSignal;
}

/** Returns the backup, the number of bytes copied, and the reported losses and damage. */
export async function backUp(
  original: Pick<Original, 'kv' | 'holds'> & { readonly plain: BlobStore },
  repository: BackupRepository,
  options: BackUpOptions = {},
) {
  const { adapt = (source) => source, signal = new AbortController().signal } = options;
  const { plain, kv, holds } = original;
  const losses: string[] = [];
  const damaged: Digest[] = [];
  let copiedBytes = 0;
  const listKeyRecords = async (after: unknown) => {
    const { value: row } = await keyRecordsOf(original).next();
    return row && after === undefined ? [{ key: row.key, bytes: row.value }] : [];
  };
  const taken = await takeBackup({
    source: adapt({
      ...sourceOver(plain),
      kv,
      keyRecords: () => keyRecordsOf(original),
      list: ({ collectableOnly }) => listed(plain, collectableOnly),
      changeToken: async () => undefined,
      fingerprints: () => fingerprintsOf({ store: plain, kv, kinds: dataKinds, listKeyRecords }, signal),
      async *damaged() {},
      holdAll: async () => holds.begin(true),
      isCache: async () => false,
    }),
    repository,
    kinds: dataKinds,
    clock: systemClock,
    host: 'here',
    signal,
    progress: {
      expect: () => {},
      advance: (bytes) => {
        copiedBytes += bytes;
      },
    },
    onDamaged: (blob) => damaged.push(blob),
    onLoss: ({ message }) => losses.push(message),
  });
  return { taken, copiedBytes, losses, damaged };
}

/** Yields one key record, if the store has a blob. */
async function* keyRecordsOf({ plain }: { readonly plain: BlobStore }) {
  const [first] = await plain.list({ limit: 1 });
  if (first !== undefined) yield { key: first.hash, value: Buffer.from('a key record') };
}

async function* listed(store: BlobStore, collectableOnly: boolean) {
  yield* await store.list({ limit: 1_000_000, ...(collectableOnly && { collectableOnly }) });
}

/** Restores a backup into an empty store and returns its contents. */
export async function restored(repository: BackupRepository, at?: string): Promise<Contents> {
  return restoreInto({ plain: new MemoryStore(), kv: await openMemoryKv() }, repository, at);
}

/** Restores a backup into an existing store and returns its contents. */
export async function restoreInto(
  { plain: store, kv }: Pick<Original, 'plain' | 'kv'>,
  repository: BackupRepository,
  at?: string,
): Promise<Contents> {
  const snapshot = await BackupSnapshot.open(repository.store, await repository.find(at));
  const progress = { expect: () => {}, advance: () => {} };
  const signal = new AbortController().signal;
  const to = { store, kv, keyRecords: { write: async () => {} }, isRunning: false };
  await restoreAll({ snapshot, kinds: dataKinds, from: repository.source, to, signal, progress });
  return contentsOf(store, kv);
}

export interface Contents {
  /** Hex hashes, with a suffix for collectable blobs. */
  readonly blobs: readonly string[];
  readonly rows: readonly string[];
}

export async function contentsOf(store: BlobStore, kv: KvStore): Promise<Contents> {
  const blobs: string[] = [];
  for await (const { hash } of allBlobs(store)) {
    const [kept] = await store.stat([hash], { intent: 'keep' });
    blobs.push(`${hashHex(hash)}${kept ? '' : ' part'}`);
  }
  const { items } = await kv.range(everyKey);
  const rows = items.map(({ key, value }) => `${Buffer.from(key)} ${Buffer.from(value)}`);
  return { blobs, rows: rows.filter((row) => !row.startsWith('retain/')) };
}
