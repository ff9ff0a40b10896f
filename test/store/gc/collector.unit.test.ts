// GC deletes unreachable blobs and nothing else, even during concurrent writes and reads.

import { expect, it } from 'vitest';
import type { Clock } from '../../../src/base/clock.js';
import { hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import {
  backgroundPauseMillisecondsMax,
  backgroundShortPauseMillisecondsMax,
  backgroundSliceMilliseconds,
} from '../../../src/base/tasks/task.js';
import { type Collected, firstFullGcMilliseconds, gcDelayMilliseconds } from '../../../src/store/gc/collector.js';
import { bytesOf, streamOf } from '../../support/servers/file-service.js';
import { openRetained } from '../../support/servers/retained.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const random = seededRandom(3);
const [first, second] = [random.bytes(20_000), random.bytes(20_000)];

it('soon frees the blobs that only a deleted file referenced', async () => {
  const clock = new ManualClock();
  const collected: Collected[] = [];
  const { plain, files } = await openRetained({ clock, onCollected: (it) => collected.push(it) });
  await files.upload('stays', second);
  const left = await plain.usage();
  const { fileId } = await files.upload('goes', Buffer.concat([first, second]));
  const both = await plain.usage();
  await files.delete(fileId);
  expect(await plain.usage()).toEqual(both);
  clock.advance(gcDelayMilliseconds);
  await expect.poll(() => plain.usage()).toEqual(left);
  // The pauses of a background run also use this clock.
  const pausing = () => clock.advance(0) ?? collected;
  await expect.poll(pausing).toEqual([{ blobs: both.blobs - left.blobs, bytes: both.bytes - left.bytes }]);
});

it('marks in the background on a server that runs no full scans', async () => {
  const clock = new ManualClock();
  const asked: number[] = [];
  const { collector } = await openRetained({
    clock,
    scansAll: () => false,
    adaptReachability: (reachability) => ({
      find: (blobs) => reachability.find(blobs),
      findUnreachable: (blobs) => reachability.findUnreachable(blobs).finally(() => asked.push(blobs.length)),
    }),
  });
  collector.start();
  clock.advance(firstFullGcMilliseconds);
  await collector.close();
  expect(asked).toEqual([0]);
});

it('interrupts a full scan to free a file that was just deleted', async () => {
  const clock = new ManualClock();
  const asked: number[] = [];
  let fileId = '';
  const { plain, files, collector } = await openRetained({
    clock,
    adaptReachability: (reachability) => ({
      find: (blobs) => reachability.find(blobs),
      async findUnreachable(blobs, ...rest) {
        if (asked.push(blobs.length) === 1) {
          await files.delete(fileId);
          clock.advance(gcDelayMilliseconds);
        }
        return reachability.findUnreachable(blobs, ...rest);
      },
    }),
  });
  const file = await files.upload('goes', first);
  fileId = file.fileId;
  const reachability = (await plain.usage()).blobs;
  const parts = Array.from({ length: gcLimits.gcBatchCountMax + 100 }, (_, i) => Buffer.from(`a part ${i}`));
  for (const collectable of parts) await plain.write(collectable, { collectable: true });
  const collected = await collector.collectAll();
  // Each batch is checked again just before it is deleted.
  const steps = asked.filter((_, index) => index % 2 === 0);
  expect(steps).toEqual([gcLimits.gcBatchCountMax, expect.any(Number), expect.any(Number)]);
  expect(steps[1]).toBeLessThanOrEqual(reachability);
  expect(collected.blobs).toBe(parts.length + reachability);
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('frees all of a file that is deleted just as the full scan reaches its manifest', async () => {
  const clock = new ManualClock();
  const { gcBatchCountMax: step } = gcLimits;
  let left = 3;
  let fileId = '';
  const { plain, files, collector } = await openRetained({
    clock,
    adaptReachability: (reachability) => ({
      find: (blobs) => reachability.find(blobs),
      async findUnreachable(...args) {
        // Each batch makes two queries. The file is deleted when the second batch has begun.
        if (--left === 0) await files.delete(fileId);
        return reachability.findUnreachable(...args);
      },
    }),
  });
  for (let i = 0; i < 2 * step; i++) await plain.write(Buffer.from(`a part ${i}`), { collectable: true });
  // The second batch has half of all blobs. It must contain the manifest, but not all of the chunks.
  for (let root = ''; root < '9';) {
    if (fileId !== '') await files.delete(fileId);
    const stored = await files.upload('goes', random.bytes(20_000));
    fileId = stored.fileId;
    root = hashHex(stored.manifest);
  }
  await collector.collectAll();
  expect((await plain.usage()).blobs).toBeGreaterThan(0);
  const pausing = () => clock.advance(gcDelayMilliseconds) ?? plain.usage();
  await expect.poll(pausing).toEqual({ blobs: 0, bytes: 0 });
});

/** A clock that advances by a fixed time whenever it is read, and records the collector's pauses. */
function busyClock(milliseconds: number) {
  let time = 0;
  let beginLook = () => {};
  const rests: number[] = [];
  const clock: Clock = {
    now: () => time,
    monotonic: () => (time += milliseconds),
    after(pause, callback) {
      if (pause === firstFullGcMilliseconds) {
        beginLook = () => {
          time += pause;
          callback();
        };
      }
      if (pause > backgroundPauseMillisecondsMax) return () => {};
      rests.push(pause);
      setImmediate(callback);
      return () => {};
    },
  };
  return { clock, rests, beginLook: () => beginLook() };
}

it('shortens its background pauses after a delete', async () => {
  let looksCount = 0;
  const { clock, rests, beginLook } = busyClock(backgroundPauseMillisecondsMax);
  const { plain, collector } = await openRetained({
    clock,
    adaptReachability: (reachability) => ({
      find: (blobs) => reachability.find(blobs),
      findUnreachable(...args) {
        // Each batch makes two queries.
        if (++looksCount === 3) collector.release({ mark: async () => true });
        return reachability.findUnreachable(...args);
      },
    }),
  });
  for (let i = 0; i < 2 * gcLimits.gcBatchCountMax; i++) {
    await plain.write(Buffer.from(`a part ${i}`), { collectable: true });
  }
  collector.start();
  beginLook();
  await expect.poll(() => plain.usage()).toEqual({ blobs: 0, bytes: 0 });
  // The last scan finds nothing, and may already have begun.
  expect(rests.slice(0, 2)).toEqual([backgroundPauseMillisecondsMax, backgroundShortPauseMillisecondsMax]);
  await collector.close();
});

it('does not pause while a caller waits for a collection', async () => {
  const { clock, rests, beginLook } = busyClock(backgroundSliceMilliseconds);
  const { plain, collector } = await openRetained({ clock });
  const count = 3 * gcLimits.gcBatchCountMax;
  for (let i = 0; i < count; i++) await plain.write(Buffer.from(`a part ${i}`), { collectable: true });
  collector.start();
  beginLook();
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
  expect(rests).toEqual([]);
  await collector.close();
});

it('retries soon when another server does not respond', async () => {
  const clock = new ManualClock();
  const failures: unknown[] = [];
  const { plain, files } = await openRetained({
    clock,
    onFailed: (error) => failures.push(error),
    adaptReachability: (reachability) => ({
      find: (blobs) => reachability.find(blobs),
      async findUnreachable(...args) {
        if (failures.length === 0) throw new CairnError('unavailable', 'another server is away');
        return reachability.findUnreachable(...args);
      },
    }),
  });
  const { fileId } = await files.upload('goes', first);
  await files.delete(fileId);
  clock.advance(gcDelayMilliseconds);
  await expect.poll(() => failures.length).toBe(1);
  expect((await plain.usage()).blobs).toBeGreaterThan(0);
  clock.advance(gcLimits.gcRetryMilliseconds);
  await expect.poll(() => plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('keeps a blob that is also standalone, whichever write came first', async () => {
  const { plain, files, collector } = await openRetained();
  const small = Buffer.from('a chunk, and a blob');
  const before = await plain.write(small);
  const { fileId } = await files.upload('one', small);
  const other = await files.upload('two', Buffer.from('a blob later'));
  const after = await plain.write(Buffer.from('a blob later'));
  expect([before.existed, after.existed]).toEqual([false, false]);
  for (const id of [fileId, other.fileId]) await files.delete(id);
  await collector.collectAll();
  expect((await plain.list({ limit: 10 })).map(({ hash }) => hashHex(hash)).sort()).toEqual(
    [before, after].map(({ digest }) => hashHex(digest.hash)).sort(),
  );
});

it('keeps an existing blob that an upload in progress has reused', async () => {
  const { files, collector, plain } = await openRetained();
  const { fileId } = await files.upload('earlier', first);
  let resume = () => {};
  const stalled = new Promise<void>((resolve) => {
    resume = resolve;
  });
  let begun = () => {};
  const hasBegun = new Promise<void>((resolve) => {
    begun = resolve;
  });
  const uploading = files.upload(
    'later',
    (async function* () {
      yield first;
      begun();
      await stalled;
      yield second;
    })(),
  );
  await hasBegun;
  await files.delete(fileId);
  await collector.collectAll();
  resume();
  const stored = await uploading;
  await collector.collectAll();
  expect(Buffer.compare(await bytesOf((await files.open(stored.fileId)).bytes()), Buffer.concat([first, second]))).toBe(
    0,
  );
  await files.delete(stored.fileId);
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('keeps the nodes of a manifest as soon as they are written', async () => {
  const { files, collector, plain } = await openRetained();
  const write = plain.write.bind(plain);
  plain.write = async (...args) => {
    const written = await write(...args);
    // No chunk is as large as a full node.
    if (written.digest.size > 10_000) await collector.collectAll();
    return written;
  };
  // Long enough to fill a node of the manifest.
  const long = random.bytes(700_000);
  const { fileId } = await files.upload('film', long);
  expect(Buffer.compare(await bytesOf((await files.open(fileId)).bytes()), long)).toBe(0);
});

it('lets a reader finish a deleted file', async () => {
  const { files, collector, plain } = await openRetained();
  const { fileId } = await files.upload('film', first);
  const pieces = (await files.open(fileId)).bytes();
  const { value } = await pieces.next();
  await files.delete(fileId);
  await collector.collectAll();
  expect(Buffer.compare(Buffer.concat([value!, await bytesOf(pieces)]), first)).toBe(0);
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('keeps the chunks of an upload session until it is aborted', async () => {
  const { uploads, files, collector, plain } = await openRetained();
  const { uploadId } = await uploads.create('film', 40_000);
  await uploads.append(uploadId, 0, streamOf([first]));
  await collector.collectAll();
  await uploads.append(uploadId, 20_000, streamOf([second]));
  const { fileId } = await uploads.complete(uploadId);
  await collector.collectAll();
  expect((await bytesOf((await files.open(fileId)).bytes())).length).toBe(40_000);
  await files.delete(fileId);
  const other = await uploads.create('film', 40_000);
  await uploads.append(other.uploadId, 0, streamOf([first]));
  await uploads.abort(other.uploadId);
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('collects nothing with foreign metadata until it is trusted', async () => {
  const { files, collector, plain, storage } = await openRetained();
  const { fileId } = await files.upload('film', first);
  await files.delete(fileId);
  const before = await plain.usage();
  for (const known of [
    { id: 'another', revision: 1 },
    { id: 'test', revision: 1_000_000 },
  ]) {
    await storage.write(known);
    await expect(collector.collectAll()).rejects.toMatchObject({ code: 'failed_precondition' });
    expect(await plain.usage()).toEqual(before);
  }
  expect(await collector.collectAll({ trustMetadata: true })).toEqual(before);
  expect(await collector.collectAll()).toEqual({ blobs: 0, bytes: 0 });
});

it('distrusts rolled-back metadata even after its revision has caught up', async () => {
  const { files, collector, plain, storage } = await openRetained();
  await collector.collectAll();
  const { id, revision } = (await storage.read())!;
  await storage.write({ id, revision: Number(revision) + 1 });
  const refused = () => expect(collector.collectAll()).rejects.toThrow('is older than the last one used');
  await refused();
  const { fileId } = await files.upload('film', first);
  await files.delete(fileId);
  await refused();
  expect((await plain.usage()).blobs).toBeGreaterThan(0);
});

it("collects nothing while a file's manifest is unreadable", async () => {
  const { files, collector, plain } = await openRetained();
  const stored = await files.upload('film', first);
  const { fileId } = await files.upload('other', second);
  await files.delete(fileId);
  // The manifest, which lists the file's chunks.
  const chunks = new Set(
    (await files.chunks(stored.fileId, { pageSize: 100 })).items.map(({ digest }) => hashHex(digest.hash)),
  );
  const parts = await plain.list({ limit: 1000, collectableOnly: true });
  const manifests = parts.filter(({ hash }) => !chunks.has(hashHex(hash)));
  await plain.delete([(await files.info(stored.fileId)).manifest]);
  await expect(collector.collectAll()).rejects.toThrow('version 1 of the file "film" is not fully readable');
  expect((await plain.usage()).blobs).toBe(parts.length - 1);
  expect(manifests.length).toBeGreaterThan(1);
  await files.delete(stored.fileId);
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

itRandom('never loses a byte of a file during concurrent uploads, reads and deletes', 1, async (random) => {
  const { files, uploads, collector, plain } = await openRetained();
  // Few contents, so that files share chunks all the time.
  const contents = Array.from({ length: 4 }, () => random.bytes(random.between(1, 30_000)));
  const stored = new Map<string, Buffer>();
  const pause = async () => {
    for (let turns = random.below(4); turns > 0; turns--) await new Promise((resolve) => setImmediate(resolve));
  };
  const slowly = async function* (bytes: Uint8Array) {
    for (const piece of randomSplit(random, bytes, random.between(500, 10_000))) {
      await pause();
      yield piece;
    }
  };
  const content = () => Buffer.concat([random.pick(contents), random.pick(contents)]);
  const actors: Record<string, () => Promise<void>> = {
    async upload() {
      const bytes = content();
      const { fileId } = await files.upload(`file ${random.below(1e9)}`, slowly(bytes));
      stored.set(fileId, bytes);
    },
    async resume() {
      const bytes = content();
      const { uploadId } = await uploads.create(`file ${random.below(1e9)}`, bytes.length);
      const half = random.below(bytes.length);
      await uploads.append(uploadId, 0, slowly(bytes.subarray(0, half)));
      await pause();
      await uploads.append(uploadId, half, slowly(bytes.subarray(half)));
      if (random.chance(0.3)) return uploads.abort(uploadId);
      stored.set((await uploads.complete(uploadId)).fileId, bytes);
    },
    async read() {
      const [fileId, bytes] = random.pick([...stored, ['', undefined] as const]);
      if (bytes === undefined) return;
      const file = await files.open(fileId).catch(() => undefined);
      if (file === undefined) return;
      const read: Uint8Array[] = [];
      for await (const piece of file.bytes()) {
        read.push(piece);
        await pause();
      }
      expect(Buffer.compare(Buffer.concat(read), bytes)).toBe(0);
    },
    async delete() {
      const [fileId] = random.pick([...stored.keys(), '']).split(' ') as [string];
      if (stored.delete(fileId)) await files.delete(fileId);
    },
    async collect() {
      await collector.collectAll();
    },
  };
  const names = Object.keys(actors);
  await Promise.all(
    Array.from({ length: 6 }, async () => {
      for (let step = 0; step < 25; step++) {
        await actors[random.pick(names)]!();
        await pause();
      }
    }),
  );
  for (const [fileId, bytes] of stored) {
    expect(Buffer.compare(await bytesOf((await files.open(fileId)).bytes()), bytes)).toBe(0);
  }
  for (const fileId of stored.keys()) await files.delete(fileId);
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});
