// Harms each entry of a backup repository in turn, in a directory and in a bucket. Only the places that hold blobs may
// cost anything, the restore names all that it lacks, and the next backup leaves an intact repository.

import { existsSync, statSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import type { BackupRepository } from '../../src/backup/repository.js';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import { createLogger } from '../../src/server/config/logger.js';
import { openBucketBackup } from '../../src/server/offline/backup/bucket-backup.js';
import { openRepository } from '../../src/server/offline/backup/open-repository.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { openRepositoryIn } from '../support/stores/backups.js';
import { copy } from './entries.js';
import { type BackedUp, backUpThrice, check, expectRepaired, noLoss, restoreNamingLosses } from './repositories.js';

const root = await mkdtemp(join(tmpdir(), 'cairn-every-entry-'));
afterAll(() => rm(root, { recursive: true }));

const flipping = (share: number) => (bytes: Uint8Array) =>
  bytes.map((byte, at) => (at === Math.floor(share * (bytes.length - 1)) ? byte ^ 1 : byte));
const changes: Record<string, (bytes: Uint8Array) => Uint8Array> = {
  emptied: () => new Uint8Array(0),
  truncated: (bytes) => bytes.slice(0, bytes.length >> 1),
  'first bit wrong': flipping(0),
  'middle bit wrong': flipping(0.5),
  'last bit wrong': flipping(1),
};

async function expectSurvived(
  open: (isWritable: boolean) => Promise<BackupRepository>,
  backedUp: BackedUp,
  name: string,
): Promise<void> {
  const repository = await open(false);
  const outcomes = [];
  try {
    for (const number of [1, 2, 3]) outcomes.push(await restoreNamingLosses(repository, backedUp, number));
  } catch (error) {
    await repository.close();
    throw error;
  }
  const { errors, damaged } = await check(repository);
  if (!/^(log|large)(\/|$)/.test(name)) expect(outcomes).toEqual([noLoss, noLoss, noLoss]);
  if (name.startsWith('large')) for (const outcome of outcomes) expect(outcome!.blobs.length).toBeLessThanOrEqual(1);
  expect(errors.length > 0).toBe(outcomes.some((outcome) => outcome?.messages !== ''));
  await expectRepaired(open, backedUp, damaged);
}

const [sound, older, harmed] = [join(root, 'sound'), join(root, 'older'), join(root, 'harmed')];
const inDirectory = await backUpThrice(async () => {
  if (existsSync(sound)) await copy(sound, older);
  return openRepository(sound, true);
});

const cases: { name: string; how: string; harm: (path: string) => Promise<void> }[] = [];
for (const name of (await readdir(sound, { recursive: true })).sort()) {
  const found = statSync(join(sound, name));
  cases.push({ name, how: 'removed', harm: (path) => rm(path, { recursive: true }) });
  if (name === 'reserve' || /\/LOG(\.old)?$/.test(name)) continue;
  if (existsSync(join(older, name)))
    cases.push({ name, how: 'an older copy', harm: (path) => copy(join(older, name), path) });
  for (const [how, change] of found.isFile() && found.size > 0 ? Object.entries(changes) : [])
    cases.push({ name, how, harm: async (path) => writeFile(path, change(await readFile(path))) });
}

it.each(cases)('in a directory, $name: $how', async ({ name, harm }) => {
  await copy(sound, harmed);
  await harm(join(harmed, name));
  await expectSurvived((isWritable) => openRepository(harmed, isWritable), inDirectory, name);
});

const machine = { clock: systemClock, random: systemRandom, logger: createLogger('silent') };
const openIn = async (objects: Map<string, Uint8Array>, isWritable: boolean) =>
  openRepositoryIn(await openBucketBackup({ ...machine, objects: new MemoryObjectStore(objects), isWritable }));
const bucket = new Map<string, Uint8Array>();
const inBucket = await backUpThrice(() => openIn(bucket, true));

const objectCases = [...bucket.keys()].flatMap((name) =>
  ['removed', ...Object.keys(changes)].map((how) => ({ name, how })),
);

it.each(objectCases)('in a bucket, $name: $how', async ({ name, how }) => {
  const objects = new Map(bucket);
  if (how === 'removed') objects.delete(name);
  else objects.set(name, changes[how]!(bucket.get(name)!));
  await expectSurvived((isWritable) => openIn(objects, isWritable), inBucket, name);
});
