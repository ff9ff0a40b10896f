// Upload sessions on a real disk, across restarts.

import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { CairnError, errorCode } from '../../../../src/base/errors.js';
import { fileLimits } from '../../../../src/base/limits/file.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { systemRandom } from '../../../../src/base/random.js';
import { formatChunkId } from '../../../../src/format/chunk/chunk.js';
import type { Chunking } from '../../../../src/format/chunk/chunking.js';
import type { Manifest } from '../../../../src/format/chunk/manifest-builder.js';
import { ManifestReader } from '../../../../src/format/chunk/manifest-reader.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import { prefixRange } from '../../../../src/meta/keys.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import type { FilePiece } from '../../../../src/names/file/chunk-writer.js';
import { manifestOfFile } from '../../../../src/names/file/file-info.js';
import { NamedFiles } from '../../../../src/names/file/named-files.js';
import { readParts, receiveNumberedPart } from '../../../../src/names/file/session/numbered-parts.js';
import { uploadSaveBytes, uploadSaveMilliseconds } from '../../../../src/names/file/session/receive-part.js';
import {
  UploadSessions,
  type UploadSessionsDeps,
  uploadStartupGraceMilliseconds,
} from '../../../../src/names/file/session/upload-sessions.js';
import { uploadKeys } from '../../../../src/names/file/upload-rows.js';
import { StagingFiles } from '../../../../src/store/cas/files/staging-files.js';
import { CallbackMarks } from '../../../../src/store/gc/marks.js';
import { all } from '../../../support/content/trees.js';
import { bytesOf, streamOf } from '../../../support/servers/file-service.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../../support/simulation/random.js';
import { withDirectory } from '../../../support/stores/local-store.js';
import { MemoryStaging } from '../../../support/stores/memory-staging.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { noWriteHooks } from '../../../support/stores/no-hooks.js';
import { withoutDeletions } from '../../../support/stores/without-deletions.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { tasksOn } from '../../../support/time/tasks.js';

const small: Chunking = { kind: 'fastcdc', averageBytes: 1024 };

/** The state of one process. The directory and the store outlive it. */
class Process {
  readonly sessions: UploadSessions;
  readonly files: NamedFiles;

  private constructor(readonly deps: UploadSessionsDeps) {
    this.sessions = new UploadSessions(deps);
    this.files = new NamedFiles(deps);
  }

  static async start(
    directory: string,
    store: MemoryStore,
    changes: Partial<UploadSessionsDeps> = {},
  ): Promise<Process> {
    const kv = await LevelKv.open({ directory: join(directory, 'meta'), nodeId: 'test' });
    return new Process({
      store,
      retention: withoutDeletions(kv),
      ...noWriteHooks,
      kv,
      staging: await StagingFiles.open(nodeFileSystem, join(directory, 'staging')),
      clock: new ManualClock(),
      random: systemRandom,
      chunking: small,
      budget: new ByteBudget(64 << 20),
      isShared: () => false,
      ...changes,
    });
  }

  async stop(): Promise<void> {
    await this.sessions.close();
    await this.deps.kv.close();
  }
}

function withProcess<T>(
  body: (process: Process, directory: string, store: MemoryStore) => Promise<T>,
  changes: Partial<UploadSessionsDeps> = {},
): Promise<T> {
  return withDirectory(async (directory) => {
    const store = new MemoryStore();
    const process = await Process.start(directory, store, changes);
    try {
      return await body(process, directory, store);
    } finally {
      await process.stop();
    }
  });
}

async function* breaksAfter(pieces: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* pieces;
  throw new Error('the connection broke');
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

/** A source that pauses until `resume` is called. */
function stalling(first: Uint8Array) {
  let resume = () => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  let taken = () => {};
  const started = new Promise<void>((resolve) => {
    taken = resolve;
  });
  async function* source() {
    yield first;
    taken();
    await resumed;
  }
  return { source: source(), started, resume };
}

describe('upload sessions', () => {
  describe.each<{ name: string; chunking: Chunking; budget: number }>([
    { name: 'content-defined chunks', chunking: small, budget: 1 << 30 },
    {
      name: 'content-defined chunks, no memory budget',
      chunking: { kind: 'fastcdc', averageBytes: 1 << 16 },
      budget: 0,
    },
    { name: 'fixed-size chunks', chunking: { kind: 'fixed', chunkBytes: 300_000 }, budget: 1 << 30 },
    { name: 'fixed-size chunks, no memory budget', chunking: { kind: 'fixed', chunkBytes: 300_000 }, budget: 0 },
  ])('$name', ({ chunking, budget }) => {
    itRandom('produce the same file as a single upload, despite interruptions', 2, (random) =>
      withDirectory(async (directory) => {
        const store = new MemoryStore();
        const start = () => Process.start(directory, store, { chunking, budget: new ByteBudget(budget) });
        let process = await start();
        const bytes = random.bytes(random.between(1, 1_000_000));
        const whole = await process.files.upload('whole', bytes);
        const { uploadId } = await process.sessions.create('parts', bytes.length);
        for (let offset = 0; offset < bytes.length;) {
          const end = Math.min(bytes.length, offset + random.pick([1, 100, 5000, 100_000, 400_000]));
          const pieces = randomSplit(random, bytes.subarray(offset, end), 70_000);
          const breaks = random.chance(0.3);
          const part = process.sessions.append(uploadId, offset, breaks ? breaksAfter(pieces) : streamOf(pieces));
          if (breaks) await expect(part).rejects.toThrow('the connection broke');
          else expect((await part).offset).toBe(end);
          offset = end;
          if (random.chance(0.2)) {
            await process.stop();
            process = await start();
          }
          expect((await process.sessions.info(uploadId)).offset).toBe(offset);
        }
        const stored = await process.sessions.complete(uploadId);
        expect(stored.chunks.map(({ digest }) => formatChunkId(digest))).toEqual(
          whole.chunks.map(({ digest }) => formatChunkId(digest)),
        );
        expect(stored.manifest).toEqual(whole.manifest);
        expect(await process.deps.staging.names()).toEqual([]);
        expect(process.deps.budget.takenBytes).toBe(0);
        await process.stop();
      }),
    );
  });

  it.each<{ name: string; chunking: Chunking; budget: number }>([
    { name: 'in memory', chunking: { kind: 'fastcdc', averageBytes: 1 << 20 }, budget: 1 << 30 },
    { name: 'on the disk', chunking: { kind: 'fixed', chunkBytes: 50 << 20 }, budget: 0 },
  ])('checkpoint a continuous stream, with the tail $name', async ({ chunking, budget }) => {
    const bytes = seededRandom(1).bytes(10_000_001);
    const rounds = 10;
    const size = rounds * bytes.length;
    async function* source() {
      for (let round = 0; round < rounds; round++) yield bytes;
    }
    const clock = new ManualClock();
    await withProcess(
      async ({ sessions, files }) => {
        const whole = await files.upload('whole', source());
        const { uploadId } = await sessions.create('part', size);
        const seen: number[] = [];
        async function* watched() {
          for await (const piece of source()) {
            yield piece;
            seen.push((await sessions.info(uploadId)).offset);
            clock.advance(uploadSaveMilliseconds / 8);
          }
        }
        expect((await sessions.append(uploadId, 0, watched())).offset).toBe(size);
        // The byte threshold was reached before the time threshold.
        expect(8 * bytes.length).toBeGreaterThan(uploadSaveBytes);
        expect(new Set(seen)).toEqual(new Set([0, 9 * bytes.length]));
        expect((await sessions.complete(uploadId)).manifest).toEqual(whole.manifest);
      },
      { chunking, clock, budget: new ByteBudget(budget) },
    );
  });

  it('are listed until they are complete', () =>
    withProcess(async ({ sessions, files }) => {
      const one = await sessions.create('one', 3, { contentType: 'text/plain', partBytesMax: 2 });
      await sessions.create('two', 0);
      expect(await sessions.list()).toMatchObject({ total: 2, page: 1, pageSize: 20 });
      expect((await sessions.list()).items).toContainEqual(one);
      expect((await sessions.list({ page: 2, pageSize: 1 })).items.length).toBe(1);
      expect((await sessions.list({ page: 3, pageSize: 1 })).items).toEqual([]);
      await sessions.append(one.uploadId, 0, streamOf([Buffer.from('ab')]));
      await expect(sessions.complete(one.uploadId)).rejects.toMatchObject({ code: 'invalid_argument' });
      await sessions.append(one.uploadId, 2, streamOf([Buffer.from('c')]));
      const stored = await sessions.complete(one.uploadId);
      expect(stored).toMatchObject({ name: 'one', size: 3, version: 1, contentType: 'text/plain' });
      expect(String(await bytesOf((await files.open(stored.fileId)).bytes()))).toBe('abc');
      expect(await sessions.complete(one.uploadId)).toEqual(stored);
      await expect(sessions.info(one.uploadId)).rejects.toMatchObject({
        code: 'not_found',
        subject: { kind: 'upload' },
      });
      expect((await sessions.list()).total).toBe(1);
    }));

  it('list the checksums of the received bytes', () =>
    withProcess(async ({ sessions }) => {
      const bytes = seededRandom(1).bytes(1_000_000);
      const { uploadId } = await sessions.create('name', bytes.length + 1);
      expect((await sessions.chunks(uploadId)).items).toEqual([]);
      let [offset, total] = [0, 0];
      for (const size of [10, 3000, 700_000, 296_990]) {
        await sessions.append(uploadId, offset, streamOf([bytes.subarray(offset, offset + size)]));
        offset += size;
        let at = 0;
        for (let page = 1; at < offset; page++) {
          const received = await sessions.chunks(uploadId, { page, pageSize: 300 });
          for (const { size, sha256 } of received.items) {
            expect(hex(sha256)).toBe(
              hex(
                createHash('sha256')
                  .update(bytes.subarray(at, at + size))
                  .digest(),
              ),
            );
            at += size;
          }
          total = received.total;
        }
        expect(at).toBe(offset);
      }
      // More chunks than fit in one manifest node, so some nodes are already stored.
      expect(total).toBeGreaterThan(protocolLimits.manifestRowsCountMax);
      await expect(sessions.chunks('u_0')).rejects.toMatchObject({ code: 'not_found' });
    }));

  it('reject a part that expects a different previous sender', () =>
    withProcess(async ({ sessions }) => {
      const { uploadId } = await sessions.create('name', 4, { sender: 'one' });
      await sessions.append(uploadId, 0, streamOf([Buffer.from('a')]), { sender: 'two', after: 'one' });
      const late = sessions.append(uploadId, 1, streamOf([Buffer.from('b')]), { sender: 'one', after: 'one' });
      await expect(late).rejects.toMatchObject({ code: 'conflict' });
      expect(await sessions.info(uploadId)).toMatchObject({ offset: 1, sender: 'two' });
      await sessions.append(uploadId, 1, streamOf([Buffer.from('b')]));
      expect(await sessions.info(uploadId)).toMatchObject({ offset: 2, sender: undefined });
    }));

  it('reject an oversized part entirely', () =>
    withProcess(async ({ sessions }) => {
      const { uploadId } = await sessions.create('name', 10, { partBytesMax: 6 });
      for (const pieces of [['1234567'], ['12345', '67']]) {
        const part = sessions.append(uploadId, 0, streamOf(pieces.map((piece) => Buffer.from(piece))));
        await expect(part).rejects.toMatchObject({ code: 'invalid_argument', subject: { kind: 'parameter' } });
        expect((await sessions.info(uploadId)).offset).toBe(0);
      }
      await sessions.append(uploadId, 0, streamOf([Buffer.from('123456')]));
      await expect(sessions.append(uploadId, 6, streamOf([Buffer.from('78901')]))).rejects.toMatchObject({
        code: 'invalid_argument',
        subject: { kind: 'upload' },
      });
      expect((await sessions.info(uploadId)).offset).toBe(6);
    }));

  it('store a part once when two clients send it', () =>
    withProcess(async ({ sessions }) => {
      const { uploadId } = await sessions.create('name', 4);
      const first = stalling(Buffer.from('ab'));
      const one = sessions.append(uploadId, 0, first.source);
      await first.started;
      await expect(sessions.append(uploadId, 0, streamOf([Buffer.from('ab')]))).rejects.toMatchObject({
        code: 'conflict',
      });
      await expect(sessions.complete(uploadId)).rejects.toMatchObject({ code: 'conflict' });
      first.resume();
      expect((await one).offset).toBe(2);
      await expect(sessions.append(uploadId, 0, streamOf([Buffer.from('ab')]))).rejects.toMatchObject({
        code: 'conflict',
      });
      expect((await sessions.append(uploadId, 2, streamOf([Buffer.from('cd')]))).offset).toBe(4);
    }));

  it('let a new request preempt a stalled one', async () => {
    const clock = new ManualClock();
    await withProcess(
      async ({ sessions }) => {
        const { uploadId } = await sessions.create('name', 4);
        const stuck = stalling(Buffer.from('ab'));
        const one = sessions.append(uploadId, 0, stuck.source);
        one.catch(() => {});
        await stuck.started;
        clock.advance(fileLimits.uploadStalledMilliseconds);
        await expect(sessions.append(uploadId, 0, streamOf([]))).rejects.toMatchObject({ code: 'conflict' });
        await expect(one).rejects.toMatchObject({ code: 'conflict' });
        expect((await sessions.append(uploadId, 2, streamOf([Buffer.from('cd')]))).offset).toBe(4);
      },
      { clock },
    );
  });

  it('are listed by name with the bytes of a broken part that is still being saved', () =>
    withProcess(async ({ sessions }) => {
      const { uploadId } = await sessions.create('name', 4);
      const [broken, client] = [stalling(Buffer.from('ab')), new AbortController()];
      const failure = sessions.append(uploadId, 0, broken.source, { signal: client.signal }).catch(errorCode);
      await broken.started;
      client.abort();
      expect((await sessions.list({ name: 'name' })).items).toMatchObject([{ offset: 2 }]);
      expect(await failure).toBe('canceled');
    }));

  it('are not granted to a waiting request when the server stops', async () => {
    const clock = new ManualClock();
    await withProcess(
      async ({ sessions }) => {
        const { uploadId } = await sessions.create('name', 4);
        const [first, second] = [stalling(Buffer.from('ab')), stalling(Buffer.from('cd'))];
        const one = sessions.append(uploadId, 0, first.source);
        one.catch(() => {});
        await first.started;
        clock.advance(fileLimits.uploadStalledMilliseconds);
        const next = sessions.append(uploadId, 2, second.source);
        const refused = expect(next).rejects.toMatchObject({ code: 'unavailable' });
        await sessions.close();
        await refused;
      },
      { clock },
    );
  });

  it('interrupt the appending request when aborted', () =>
    withProcess(async ({ sessions, deps }) => {
      const { uploadId } = await sessions.create('name', 4);
      const stuck = stalling(Buffer.from('ab'));
      const one = sessions.append(uploadId, 0, stuck.source);
      one.catch(() => {});
      await stuck.started;
      await sessions.abort(uploadId);
      await expect(one).rejects.toMatchObject({ code: 'canceled' });
      for (const call of [
        () => sessions.info(uploadId),
        () => sessions.abort(uploadId),
        () => sessions.complete(uploadId),
      ]) {
        await expect(call()).rejects.toMatchObject({ code: 'not_found' });
      }
      expect(await deps.staging.names()).toEqual([]);
    }));

  it('expire when idle, and delete their staged bytes', async () => {
    const clock = new ManualClock();
    await withProcess(
      async ({ sessions, deps }) => {
        const left = await sessions.create('left', 4);
        const kept = await sessions.create('kept', 4);
        await sessions.append(left.uploadId, 0, streamOf([Buffer.from('ab')]));
        clock.advance(fileLimits.uploadLifetimeMilliseconds - 1);
        await sessions.append(kept.uploadId, 0, streamOf([Buffer.from('ab')]));
        await deps.staging.open('u_00000000000000000000000000000000.0', 0);
        clock.advance(1);
        sessions.startSweeping(tasksOn(clock));
        await expect.poll(async () => (await sessions.list()).total).toBe(1);
        await expect.poll(async () => (await deps.staging.names()).length).toBe(1);
        expect((await sessions.list()).items.map(({ name }) => name)).toEqual(['kept']);
        expect(await deps.staging.names()).toEqual([`${kept.uploadId}.0`]);
      },
      { clock },
    );
  });

  it('survive server downtime, with a grace period of an hour', async () => {
    const clock = new ManualClock();
    await withProcess(
      async ({ sessions, deps }) => {
        const { uploadId } = await sessions.create('name', 4);
        await sessions.append(uploadId, 0, streamOf([Buffer.from('ab')]));
        await sessions.close();
        clock.advance(7 * fileLimits.uploadLifetimeMilliseconds);
        const later = new UploadSessions(deps);
        await later.sweep();
        clock.advance(uploadStartupGraceMilliseconds - 1);
        await later.sweep();
        expect(await later.info(uploadId)).toMatchObject({ offset: 2, expiresAt: clock.now() + 1 });
        clock.advance(1);
        await later.sweep();
        await expect(later.info(uploadId)).rejects.toMatchObject({ code: 'not_found' });
        expect(await deps.staging.names()).toEqual([]);
        await later.close();
      },
      { clock },
    );
  });

  it('leave unrelated staging files alone when swept', () =>
    withProcess(async ({ sessions, deps }, directory) => {
      const orphan = `u_${'0'.repeat(32)}.0`;
      for (const name of ['.DS_Store', orphan, 'backup']) await writeFile(join(directory, 'staging', name), 'bytes');
      await sessions.sweep();
      expect((await deps.staging.names()).sort()).toEqual(['.DS_Store', 'backup']);
    }));

  it('count the staged bytes that a request holds after another node has aborted their upload', () =>
    withProcess(async ({ sessions, deps }) => {
      const { uploadId } = await sessions.create('name', 4);
      await sessions.append(uploadId, 0, streamOf([Buffer.from('ab')]));
      const [reading, stalled] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      async function* body() {
        reading.resolve();
        await stalled.promise;
        yield Buffer.from('c');
      }
      const appending = sessions.append(uploadId, 2, body()).catch(() => {});
      await reading.promise;
      expect(await sessions.sweep()).toBe(0);
      const other = new UploadSessions({ ...deps, staging: new MemoryStaging() });
      await other.abort(uploadId).finally(() => other.close());
      expect(await sessions.sweep()).toBe(1);
      stalled.resolve();
      await appending;
      expect([await sessions.sweep(), await deps.staging.names()]).toEqual([0, []]);
    }));

  it('resume on another node that lacks the staged bytes', () =>
    withProcess(
      async ({ sessions, deps, files }) => {
        const other = new UploadSessions({ ...deps, staging: new MemoryStaging() });
        const bytes = seededRandom(5).bytes(20_000);
        const { uploadId } = await sessions.create('name', bytes.length);
        let offset = 0;
        for (const node of [sessions, other, other, sessions, other]) {
          const part = bytes.subarray(offset, offset + 4000);
          ({ offset } = await node.append(uploadId, offset, streamOf([part])));
        }
        const { fileId } = await sessions.complete(uploadId);
        expect((await bytesOf((await files.open(fileId)).bytes())).equals(bytes)).toBe(true);
        await other.close();
      },
      { isShared: () => true },
    ));

  it.each(['fail', 'version'] as const)('are completed once by concurrent requests to two nodes: %s', (ifExists) =>
    withProcess(
      async ({ sessions, files, deps }) => {
        const bytes = seededRandom(9).bytes(9000);
        const { uploadId } = await sessions.create('a', bytes.length, { ifExists });
        await sessions.append(uploadId, 0, streamOf([bytes]));
        const others = Array.from({ length: 4 }, () => new UploadSessions({ ...deps, staging: new MemoryStaging() }));
        const stored = await Promise.all([sessions, ...others].map((node) => node.complete(uploadId)));
        for (const { fileId, version } of stored) expect([fileId, version]).toEqual([stored[0]!.fileId, 1]);
        expect((await files.list()).total).toBe(1);
        for (const node of others) await node.close();
      },
      { isShared: () => true },
    ),
  );

  it('rewind to the last complete chunk if staged bytes are lost or damaged, and report it', async () => {
    const bytes = seededRandom(1).bytes(20_000);
    for (const damage of ['lost', 'damaged']) {
      await withProcess(async ({ sessions, deps, files }) => {
        const { uploadId } = await sessions.create('name', bytes.length);
        await sessions.append(uploadId, 0, streamOf([bytes.subarray(0, 15_000)]));
        const [name] = await deps.staging.names();
        const cut = Number(name!.split('.')[1]);
        if (damage === 'lost') await deps.staging.remove(name!);
        else {
          const staged = await deps.staging.open(name!, 0);
          await staged!.append(new Uint8Array(15_000 - cut));
          await staged!.close();
        }
        const part = sessions.append(uploadId, 15_000, streamOf([bytes.subarray(15_000)]));
        await expect(part).rejects.toMatchObject({ code: 'conflict' });
        expect((await sessions.info(uploadId)).offset).toBe(cut);
        await sessions.append(uploadId, cut, streamOf([bytes.subarray(cut)]));
        const { fileId } = await sessions.complete(uploadId);
        expect((await bytesOf((await files.open(fileId)).bytes())).equals(bytes)).toBe(true);
      });
    }
  });

  it.each([
    ['a name', '', 1, {}],
    ['a size', 'name', -1, {}],
    ['a whole size', 'name', 1.5, {}],
    ['a part size', 'name', 1, { partBytesMax: 0 }],
    ['a content type', 'name', 1, { contentType: 'a\nb' }],
  ])('need %s', (_, name, size, options) =>
    withProcess(async ({ sessions }) => {
      await expect(sessions.create(name, size, options)).rejects.toMatchObject({ code: 'invalid_argument' });
    }),
  );

  it('are dropped if a chunk was deleted, so that the client starts over', () =>
    withProcess(async ({ sessions, files }, _directory, store) => {
      const bytes = seededRandom(3).bytes(20_000);
      const { uploadId } = await sessions.create('torn', bytes.length);
      await sessions.append(uploadId, 0, streamOf([bytes]));
      await store.delete([(await store.list({ limit: 1 }))[0]!.hash]);
      await expect(sessions.complete(uploadId)).rejects.toMatchObject({ code: 'conflict' });
      await expect(sessions.info(uploadId)).rejects.toMatchObject({ code: 'not_found' });
      expect(await files.findByName('torn')).toBeUndefined();
    }));

  it('fail on creation and on completion if the name must be new and is taken', () =>
    withProcess(async ({ sessions, files }) => {
      const { uploadId } = await sessions.create('name', 0, { ifExists: 'fail' });
      await files.upload('name', new Uint8Array(1));
      await expect(sessions.complete(uploadId)).rejects.toMatchObject({ code: 'already_exists' });
      await expect(sessions.create('name', 0, { ifExists: 'fail' })).rejects.toMatchObject({ code: 'already_exists' });
      expect((await sessions.list()).total).toBe(1);
    }));
});

describe('numbered parts', () => {
  const name = 'name';
  const allParts = { name, id: 'all', select: async <Parts>(stored: Parts) => stored };
  async function addPart(
    { sessions, deps }: Process,
    uploadId: string,
    number: number,
    piece: FilePiece,
    size = piece.length,
    skip = 0,
  ) {
    const sink = await sessions.multipart.beginPart({ uploadId, name, number, size });
    const pieces = (async function* () {
      yield piece;
    })();
    await receiveNumberedPart(deps.budget, sink, { size, pieces, details: () => ({ skip }) });
  }

  const diskWith = (hasRoom: boolean) => ({
    canHold: async () => hasRoom,
    forgetFreeSpace() {},
    async expectGarbageBeside() {},
  });

  itRandom(
    'give the manifest of a whole upload, or without room its content, whether they are sent or copied',
    90,
    (random) => {
      const hasRoom = random.chance(2 / 3);
      const chunking = random.pick<Chunking>([small, small, { kind: 'fixed', chunkBytes: 500 }]);
      // Without a budget, the writer spills a chunk.
      const large = random.chance(0.1) && {
        chunking: { kind: 'fixed', chunkBytes: 100_000 } as const,
        budget: new ByteBudget(0),
      };
      return withProcess(
        async (process) => {
          const { sessions, files, deps } = process;
          const scale = large ? 100 : 1;
          // Zeros have no boundaries, so their chunks end at the maximum size.
          const runs = Array.from({ length: 4 }, () => random.between(0, 9000 * scale));
          const content = Buffer.concat(
            runs.map((size) => (random.chance(0.3) ? Buffer.alloc(size) : random.bytes(size))),
          );
          const whole = await files.upload('whole', content);
          const reader = new ManifestReader(deps.store, manifestOfFile(whole));
          const boundaries = (await all(reader.chunksFrom(0))).map(({ offset }) => offset);
          const near = () =>
            Math.min(content.length, Math.max(0, random.pick([0, ...boundaries]) + random.between(-2, 2)));
          const cuts = Array.from({ length: random.between(0, 8) }, () =>
            random.chance(0.5) ? near() : random.between(0, content.length),
          );
          const ends = [...cuts.sort((a, b) => a - b), content.length];
          const { uploadId } = await sessions.create(name, 0, { inParts: true });
          const adding = ends.map(async (end, index) => {
            const start = ends[index - 1] ?? 0;
            if (start === end || random.chance(0.6))
              return addPart(process, uploadId, index + 1, content.subarray(start, end));
            const chunks = await all(reader.chunksIn({ start, end }));
            await addPart(process, uploadId, index + 1, chunks, end - start, start - chunks[0]!.offset);
          });
          await Promise.all(adding);
          expect(await sessions.info(uploadId)).toMatchObject({ size: content.length });
          const joined = await sessions.multipart.complete(uploadId, allParts);
          if (hasRoom) expect(joined.manifest).toEqual(whole.manifest);
          else expect((await bytesOf(files.openVersion(joined).bytes())).equals(content)).toBe(true);
        },
        { disk: diskWith(hasRoom), ...(large || { chunking }) },
      );
    },
  );

  it.each([
    { when: 'the disk lacks room', hasRoom: false },
    { when: 'a write of a seam finds the disk full', hasRoom: true },
  ])('keep their own chunks if $when', ({ hasRoom }) =>
    withProcess(
      async (process, _, store) => {
        const [{ sessions, files, deps }, content] = [process, seededRandom(4).bytes(60_000)];
        const { uploadId } = await sessions.create(name, 0, { inParts: true });
        for (const index of [0, 1, 2])
          await addPart(process, uploadId, index + 1, content.subarray(index * 20_000, (index + 1) * 20_000));
        const parts = await readParts(deps.kv, uploadId);
        const chunksOf = async (manifest: Manifest) =>
          (await all(new ManifestReader(store, manifest).chunksFrom(0))).map(({ digest }) => hex(digest.hash));
        const stored = (await Promise.all(parts.map(({ manifest }) => chunksOf(manifest)))).flat();
        if (hasRoom) vi.spyOn(store, 'write').mockRejectedValueOnce(new CairnError('no_space', 'the disk is full'));
        const joined = await sessions.multipart.complete(uploadId, allParts);
        expect(await chunksOf(manifestOfFile(joined))).toEqual(stored);
        expect(await bytesOf(files.openVersion(joined).bytes())).toEqual(Buffer.from(content));
      },
      { disk: diskWith(hasRoom) },
    ),
  );

  it('survive a restart, and are read only at their seams', () =>
    withDirectory(async (directory) => {
      const [store, content] = [new MemoryStore(), seededRandom(1).bytes(400_000)];
      const before = await Process.start(directory, store);
      const { uploadId } = await before.sessions.create(name, 0, { inParts: true });
      for (const index of [3, 0, 2, 1])
        await addPart(before, uploadId, index + 1, content.subarray(index * 100_000, (index + 1) * 100_000));
      await before.stop();
      // A new size must not apply to an upload that has begun.
      const after = await Process.start(directory, store, { chunking: { kind: 'fixed', chunkBytes: 7 } });
      const open = vi.spyOn(store, 'open');
      const { fileId, chunkCount } = await after.sessions.multipart.complete(uploadId, allParts);
      expect(open.mock.calls.length).toBeLessThan(chunkCount / 5);
      expect(await bytesOf((await after.files.open(fileId)).bytes())).toEqual(Buffer.from(content));
      await after.stop();
    }));

  it('give the chunks of their seams to GC if the completion fails', () =>
    withProcess(async (process) => {
      const [{ sessions, files, deps }, content] = [process, seededRandom(3).bytes(40_000)];
      const { uploadId } = await sessions.create(name, 0, { inParts: true });
      for (const index of [0, 1])
        await addPart(process, uploadId, index + 1, content.subarray(index * 20_000, (index + 1) * 20_000));
      const release = vi.spyOn(deps.retention, 'release');
      vi.spyOn(deps.retention, 'commitRoot').mockRejectedValueOnce(new Error('the disk is full'));
      await expect(sessions.multipart.complete(uploadId, allParts)).rejects.toThrow('the disk is full');
      const released = new Set<string>();
      for (const [referrer] of release.mock.calls)
        await referrer.mark(new CallbackMarks((blob) => void released.add(hex(blob))));
      const { chunks } = await files.upload('whole', content);
      expect(chunks.filter(({ digest }) => !released.has(hex(digest.hash)))).toEqual([]);
    }));

  it('that have lost a chunk can be sent again', () =>
    withProcess(async (process, _, store) => {
      const [{ sessions }, content] = [process, seededRandom(2).bytes(20_000)];
      const { uploadId } = await sessions.create(name, 0, { inParts: true });
      await addPart(process, uploadId, 7, content);
      const [part] = await readParts(process.deps.kv, uploadId);
      const [chunk] = await all(new ManifestReader(store, part!.manifest).chunksFrom(3));
      await store.delete([chunk!.digest.hash]);
      await expect(sessions.multipart.complete(uploadId, allParts)).rejects.toThrow('upload that part again');
      await addPart(process, uploadId, 7, content);
      expect(await sessions.multipart.complete(uploadId, allParts)).toMatchObject({ size: content.length });
    }));

  it('cannot count on the quota of a part that has shrunk meanwhile', () => {
    const reservation = { growTo: async () => {}, commit: <T>(write: () => Promise<T>) => write(), release() {} };
    return withProcess(
      async (process) => {
        const { uploadId } = await process.sessions.create(name, 0, { inParts: true });
        await addPart(process, uploadId, 1, Buffer.alloc(5000));
        const slow = await process.sessions.multipart.beginPart({ uploadId, name, number: 1, size: 5000 });
        await addPart(process, uploadId, 1, Buffer.alloc(1));
        const part = { size: 5000, pieces: streamOf([Buffer.alloc(5000)]), details: () => ({}) };
        await expect(receiveNumberedPart(process.deps.budget, slow, part)).rejects.toMatchObject({ code: 'conflict' });
      },
      { rules: { ...noWriteHooks.rules, reserve: () => reservation } },
    );
  });

  it('are swept if an older release has deleted only their session', () =>
    withProcess(async (process) => {
      const { sessions, deps } = process;
      const ids: string[] = [];
      for (const _ of [1, 2, 3]) ids.push((await sessions.create(name, 0, { inParts: true })).uploadId);
      for (const id of ids.sort()) for (const number of [1, 2]) await addPart(process, id, number, Buffer.of(1));
      for (const id of [ids[0]!, ids[2]!])
        await deps.kv.txn({ success: [{ kind: 'delete', range: { start: uploadKeys.session(id) } }] });
      await sessions.sweep();
      expect(await Promise.all(ids.map(async (id) => (await readParts(deps.kv, id)).length))).toEqual([0, 2, 0]);
    }));

  it('expire with their session, which each of them extends', () => {
    const clock = new ManualClock();
    return withProcess(
      async (process) => {
        const { sessions, deps } = process;
        const partsCount = () => deps.kv.count(prefixRange(uploadKeys.allParts()));
        const { uploadId } = await sessions.create(name, 0, { inParts: true });
        for (const number of [1, 2]) {
          await addPart(process, uploadId, number, Buffer.from('a'));
          clock.advance(fileLimits.uploadLifetimeMilliseconds - 1);
          await sessions.sweep();
        }
        expect(await partsCount()).toBe(2);
        clock.advance(1);
        await sessions.sweep();
        expect(await partsCount()).toBe(0);
        await expect(addPart(process, uploadId, 3, Buffer.from('a'))).rejects.toMatchObject({ code: 'not_found' });
      },
      { clock },
    );
  });
});
