// Backup repositories in a bucket, which depend on nothing outside the bucket.

import { expect, it } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import { serverConfig } from '../../src/server/config/config.js';
import { createLogger } from '../../src/server/config/logger.js';
import { openBucketBackup } from '../../src/server/offline/backup/bucket-backup.js';
import { rebuildBucket } from '../../src/server/offline/rebuild.js';
import { withTurningNodes } from '../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { seededRandom } from '../support/simulation/random.js';
import { backUp, contentsOf, openOriginal, openRepositoryIn, restored } from '../support/stores/backups.js';
import { withDirectory } from '../support/stores/local-store.js';

const machine = { clock: systemClock, random: systemRandom, logger: createLogger('silent') };

const openIn = async (bucket: Map<string, Uint8Array>, isWritable: boolean) =>
  openRepositoryIn(await openBucketBackup({ ...machine, objects: new MemoryObjectStore(bucket), isWritable }));

it('asks before it creates a repository, and writes nothing if that is refused', async () => {
  const bucket = new Map<string, Uint8Array>();
  const beforeCreating = () => {
    throw new Error('refused');
  };
  const open = () =>
    openBucketBackup({ ...machine, objects: new MemoryObjectStore(bucket), isWritable: true, beforeCreating });
  await expect(open()).rejects.toThrow('refused');
  expect(bucket.size).toBe(0);
  await (await openIn(bucket, true)).close();
  await (await open()).close();
});

it('opens from another machine, and prunes unreferenced data', async () => {
  const bucket = new Map<string, Uint8Array>();
  const original = await openOriginal();
  await expect(openIn(bucket, false)).rejects.toMatchObject({ code: 'not_found' });
  const { fileId } = await original.files.upload('film', seededRandom(1).bytes(3_000_000));
  const first = await openIn(bucket, true);
  await backUp(original, first);
  await first.close();
  await original.files.delete(fileId, { purges: true });
  await original.files.upload('other', seededRandom(2).bytes(100_000));
  await original.collector.collectAll();
  const second = await openIn(bucket, true);
  expect((await backUp(original, second)).copiedBytes).toBeLessThan(200_000);
  await second.close();

  const reader = await openIn(bucket, false);
  const objects = [...bucket.keys()];
  expect(await restored(reader)).toEqual(await contentsOf(original.plain, original.kv));
  expect((await restored(reader, '1')).rows.join()).toContain('film');
  await reader.close();
  expect([...bucket.keys()]).toEqual(objects);
});

it('resumes an interrupted first backup', async () => {
  const bucket = new Map<string, Uint8Array>();
  const original = await openOriginal();
  await original.files.upload('film', seededRandom(1).bytes(1_000_000));
  const broken = await openIn(bucket, true);
  await backUp(original, broken);
  // A crash leaves the bucket as it was at an arbitrary point.
  const left = new Map(bucket);
  await broken.close();
  const next = await openIn(left, true);
  expect((await backUp(original, next)).copiedBytes).toBe(0);
  await next.close();
  const reader = await openIn(left, false);
  expect(await restored(reader)).toEqual(await contentsOf(original.plain, original.kv));
  await reader.close();
});

it('frees large blobs together with the last snapshot that references them', async () => {
  const bucket = new Map<string, Uint8Array>();
  const original = await openOriginal();
  const { digest } = await original.store.write(seededRandom(1).bytes(3_000_000));
  const large = () => [...bucket.keys()].filter((name) => name.startsWith('large/'));
  const first = await openIn(bucket, true);
  await backUp(original, first);
  await first.close();
  expect(large()).toHaveLength(1);
  await original.store.delete([digest.hash]);
  const second = await openIn(bucket, true);
  await backUp(original, second);
  await second.prune({ last: 1 });
  await second.close();
  expect(large()).toEqual([]);
});

it('stays intact when a later backup is interrupted, or two run concurrently', async () => {
  const bucket = new Map<string, Uint8Array>();
  const original = await openOriginal();
  await original.files.upload('film', seededRandom(1).bytes(1_000_000));
  const first = await openIn(bucket, true);
  await backUp(original, first);
  await first.close();
  const before = await contentsOf(original.plain, original.kv);
  // A crash leaves the bucket as it was at an arbitrary point.
  const broken = await openIn(bucket, true);
  await original.files.upload('other', seededRandom(2).bytes(1_000_000));
  await backUp(original, broken);
  const left = new Map(bucket);
  const reader = await openIn(left, false);
  expect(await restored(reader)).toEqual(before);
  await reader.close();

  const other = await openIn(bucket, true);
  await backUp(original, other);
  await other.close();
  await expect(broken.close()).rejects.toMatchObject({ code: 'conflict' });
  const last = await openIn(bucket, false);
  expect(await restored(last)).toEqual(await contentsOf(original.plain, original.kv));
  await last.close();
});

it('is not mistaken for the bucket of a server that has lost its metadata', () =>
  withDirectory(async (data) => {
    const objects = new Map<string, Uint8Array>();
    await (await openIn(objects, true)).close();
    const before = [...objects.keys()];
    const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
    const rebuilding = rebuildBucket(serverConfig({ data, bucket, logLevel: 'silent' }));
    await expect(rebuilding).rejects.toMatchObject({ code: 'failed_precondition' });
    expect([...objects.keys()]).toEqual(before);
  }));

it("refuses the prefix of a server's store, without advising a rebuild", () =>
  withTurningNodes(async (nodes) => {
    await (await nodes.start()).close();
    const before = [...nodes.objects.keys()];
    await expect(openIn(nodes.objects, true)).rejects.toThrow(/server's store.*choose another prefix$/);
    expect([...nodes.objects.keys()]).toEqual(before);
  }));

it.each(['CAIRN', 'saved/'])('survives damage to an object %s, and the next backup writes it again', async (prefix) => {
  const bucket = new Map<string, Uint8Array>();
  const original = await openOriginal();
  await original.files.upload('film', seededRandom(1).bytes(1000));
  const first = await openIn(bucket, true);
  await backUp(original, first);
  await first.close();
  const name = [...bucket.keys()].findLast((each) => each.startsWith(prefix))!;
  bucket.set(name, bucket.get(name)!.with(20, 0xff));
  const flaws: string[] = [];
  const onFlaw = (message: string) => void flaws.push(message);
  for (const isWritable of [false, true, false]) {
    const objects = new MemoryObjectStore(bucket);
    const opened = await openRepositoryIn(await openBucketBackup({ ...machine, objects, isWritable, onFlaw }));
    expect(await restored(opened)).toEqual(await contentsOf(original.plain, original.kv));
    await opened.close();
  }
  expect(flaws).toEqual([expect.stringContaining(name), expect.stringContaining(name)]);
});
