// Black-box tests of the file service.

import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { CairnError } from '../../../src/base/errors.js';
import { fileLimits } from '../../../src/base/limits/file.js';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import { unprovenReadBytesMax } from '../../../src/base/memory/piece-size.js';
import { formatChecksum } from '../../../src/format/chunk/chunk.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore, Txn } from '../../../src/meta/kv.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { bytesOf, streamOf, withFiles } from '../../support/servers/file-service.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const text = (value: string) => new TextEncoder().encode(value);

describe('files', () => {
  itRandom('round-trip, whole and in ranges', 1, (random) =>
    withFiles(async ({ files }) => {
      for (const size of [0, 1, 255, 256, 4096, 100_000, 3_000_000]) {
        const bytes = random.bytes(size);
        const stored = await files.upload(`of ${size}`, streamOf(randomSplit(random, bytes, 70_000)));
        expect(stored.size).toBe(size);
        const { info, bytes: read } = await files.open(stored.fileId);
        expect(info).toEqual(await files.info(stored.fileId));
        expect((await bytesOf(read())).equals(bytes)).toBe(true);
        for (let round = 0; round < 20; round++) {
          const start = random.between(0, size);
          const end = random.between(start, size);
          expect((await bytesOf(read({ start, end }))).equals(bytes.subarray(start, end))).toBe(true);
        }
      }
    }),
  );

  it('do not block the event loop while a large array is uploaded', async () => {
    let turn = 0;
    const turnsWithWork = new Set<number>();
    class Watched extends MemoryStore {
      override write(...asked: Parameters<MemoryStore['write']>) {
        turnsWithWork.add(turn);
        return super.write(...asked);
      }
    }
    await withFiles(
      async ({ files }) => {
        const count = () => {
          turn += 1;
          next = setImmediate(count);
        };
        let next = setImmediate(count);
        await files.upload('large', new Uint8Array(16 * fileLimits.uploadSliceBytes));
        clearImmediate(next);
      },
      { store: new Watched() },
    );
    expect(turnsWithWork.size).toBeGreaterThanOrEqual(16);
  });

  it('list their chunks, each with its size and SHA-256', () =>
    withFiles(async ({ files }) => {
      const bytes = seededRandom(1).bytes(3_000_000);
      const stored = await files.upload('chunked', bytes);
      expect(stored.chunkCount).toBeGreaterThan(fileLimits.uploadChunksListedCountMax);
      expect(stored.chunks.length).toBe(fileLimits.uploadChunksListedCountMax);
      const rest = await files.chunks(stored.fileId, { page: 2 });
      expect(rest).toMatchObject({
        page: 2,
        pageSize: fileLimits.uploadChunksListedCountMax,
        total: stored.chunkCount,
      });
      const chunks = [...stored.chunks, ...rest.items];
      expect(chunks.length).toBe(Math.min(stored.chunkCount, 2 * fileLimits.uploadChunksListedCountMax));
      for (const chunk of chunks) {
        const content = bytes.subarray(chunk.offset, chunk.offset + chunk.digest.size);
        expect(formatChecksum(chunk)).toBe(`sha256:${createHash('sha256').update(content).digest('hex')}`);
      }
    }));

  it('have versions that can be read, listed and restored', () =>
    withFiles(async ({ files }) => {
      const first = await files.upload('name', text('one'), { contentType: 'text/plain' });
      const second = await files.upload('name', text('second'));
      expect(second).toMatchObject({ fileId: first.fileId, version: 2, createdAt: first.createdAt, size: 6 });
      expect(second.contentType).toBeUndefined();
      expect(await files.info(first.fileId)).toMatchObject({ version: 2, size: 6 });
      expect(await files.info(first.fileId, { version: 1 })).toMatchObject({ size: 3, contentType: 'text/plain' });
      expect(String(await bytesOf((await files.open(first.fileId, { version: 1 })).bytes()))).toBe('one');
      const restored = await files.restore(first.fileId, 1);
      expect(restored).toMatchObject({ version: 3, size: 3, contentType: 'text/plain' });
      expect(String(await bytesOf((await files.open(first.fileId)).bytes()))).toBe('one');
      const { items, total } = await files.versions(first.fileId);
      expect(items.map(({ version }) => version)).toEqual([3, 2, 1]);
      expect(total).toBe(3);
      const page = await files.versions(first.fileId, { page: 2, pageSize: 2 });
      expect(page.items.map(({ version }) => version)).toEqual([1]);
      expect((await files.versions(first.fileId, { page: 3, pageSize: 2 })).items).toEqual([]);
      for (const version of [0, 4, 1.5, -1]) {
        await expect(files.info(first.fileId, { version })).rejects.toMatchObject({ code: 'not_found' });
        await expect(files.restore(first.fileId, version)).rejects.toMatchObject({ code: 'not_found' });
      }
    }));

  it('are deleted with all versions, but open ones can be read to the end', () =>
    withFiles(async ({ files }) => {
      const { fileId } = await files.upload('name', text('one'));
      await files.upload('name', text('second'));
      const open = await files.open(fileId);
      await files.delete(fileId);
      expect(String(await bytesOf(open.bytes()))).toBe('second');
      expect(await files.findByName('name')).toBeUndefined();
      for (const call of [
        () => files.info(fileId),
        () => files.info(fileId, { version: 1 }),
        () => files.open(fileId),
        () => files.delete(fileId),
      ]) {
        await expect(call()).rejects.toMatchObject({ code: 'not_found', subject: { kind: 'file', id: fileId } });
      }
      expect(await files.counts()).toEqual({ files: 0, versions: 0, chunks: 0, bytes: 0 });
      const again = await files.upload('name', text('third'));
      expect(again.version).toBe(3);
      expect(again.fileId).not.toBe(fileId);
    }));

  it('are listed by the bytes of their names, page by page', () =>
    withFiles(async ({ files }) => {
      const names = ['b', 'a', 'ä', 'a/b', '../a', 'A', '日本', '𝄞', 'a\u0308', ' ', 'ab', 'test-1', 'test-2', 'test'];
      for (const name of names) await files.upload(name, text(name));
      const sorted = names.toSorted((a, b) => Buffer.compare(text(a), text(b)));
      expect((await files.list()).items.map(({ name }) => name)).toEqual(sorted);
      const page = await files.list({ page: 2, pageSize: 5 });
      expect(page).toMatchObject({ page: 2, pageSize: 5, total: names.length });
      expect(page.items.map(({ name }) => name)).toEqual(sorted.slice(5, 10));
      const tests = await files.list({ prefix: 'test', pageSize: 2 });
      expect(tests.total).toBe(3);
      expect(tests.items.map(({ name }) => name)).toEqual(['test', 'test-1']);
      expect(await files.list({ page: 9 })).toMatchObject({ items: [], total: names.length, page: 9, pageSize: 20 });
      expect((await files.list({ pageSize: 5000 })).pageSize).toBe(100);
      for (const wrong of [
        { page: 0 },
        { page: -1 },
        { pageSize: 0 },
        { page: 1.5 },
        { page: Number.NaN },
        { page: 2 ** 60 },
      ]) {
        await expect(files.list(wrong)).rejects.toMatchObject({ code: 'invalid_argument' });
      }
    }));

  it.each([
    ['empty', ''],
    ['with NUL', 'a\0b'],
    ['too long', 'ä'.repeat(600)],
    ['with half of a character', 'a\ud800b'],
  ])('may not have a name that is %s', (_, name) =>
    withFiles(async ({ files }) => {
      await expect(files.upload(name, text('x'))).rejects.toMatchObject({
        code: 'invalid_argument',
        subject: { kind: 'parameter', id: 'file_name' },
      });
    }),
  );

  it('are rejected before any byte is read if the name must be new and is taken', () =>
    withFiles(async ({ files }) => {
      const { fileId } = await files.upload('name', text('one'));
      let asked = false;
      async function* source() {
        asked = true;
        yield text('two');
      }
      await expect(files.upload('name', source(), { ifExists: 'fail' })).rejects.toMatchObject({
        code: 'already_exists',
        subject: { kind: 'file', id: fileId },
      });
      expect(asked).toBe(false);
      await files.upload('other', source(), { ifExists: 'fail' });
    }));

  it('are rejected if the size differs from the declared one, or on cancellation', () =>
    withFiles(async ({ files, store }) => {
      for (const expectedSize of [2, 4]) {
        await expect(files.upload('name', text('one'), { expectedSize })).rejects.toMatchObject({
          code: 'invalid_argument',
        });
      }
      const stop = new AbortController();
      async function* stalls() {
        yield text('one');
        stop.abort();
        await new Promise(() => {});
      }
      await expect(files.upload('name', stalls(), { signal: stop.signal })).rejects.toMatchObject({ code: 'canceled' });
      await expect(files.upload('name', text('x'), { contentType: 'a\r\nb' })).rejects.toMatchObject({
        code: 'invalid_argument',
      });
      expect(await files.findByName('name')).toBeUndefined();
      expect((await store.usage()).blobs).toBe(0);
    }));

  it('get consecutive version numbers from concurrent uploads', () =>
    withFiles(async ({ files }) => {
      const uploads = Array.from({ length: 200 }, (_, i) => files.upload('same', text(`upload ${i}`)));
      const stored = await Promise.all(uploads);
      expect(new Set(stored.map(({ fileId }) => fileId)).size).toBe(1);
      expect(stored.map(({ version }) => version).sort((a, b) => a - b)).toEqual(
        Array.from({ length: 200 }, (_, i) => i + 1),
      );
      for (const [i, { fileId, version }] of stored.entries()) {
        expect(String(await bytesOf((await files.open(fileId, { version })).bytes()))).toBe(`upload ${i}`);
      }
      const only = await Promise.allSettled(
        Array.from({ length: 5 }, (_, i) => files.upload('one', text(`${i}`), { ifExists: 'fail' })),
      );
      expect(only.filter(({ status }) => status === 'fulfilled').length).toBe(1);
    }));

  it('share transactions when uploaded concurrently, with individual results', () =>
    withFiles(async ({ files, deps: { kv } }) => {
      const { fileId } = await files.upload('name 7', text('first'));
      const txn = kv.txn.bind(kv);
      let transactions = 0;
      kv.txn = (asked) => {
        transactions += 1;
        return txn(asked);
      };
      const uploads = Array.from({ length: 300 }, (_, i) =>
        files.upload(`name ${i}`, text(`upload ${i}`), { ifExists: i % 2 === 0 ? 'version' : 'fail' }),
      );
      const outcomes = await Promise.allSettled(uploads);
      expect(transactions).toBeLessThan(30);
      for (const [i, outcome] of outcomes.entries()) {
        if (outcome.status === 'rejected') {
          expect([i, outcome.reason]).toMatchObject([7, { code: 'already_exists', subject: { id: fileId } }]);
          continue;
        }
        expect(outcome.value).toMatchObject({ name: `name ${i}`, version: 1 });
        expect(String(await bytesOf((await files.open(outcome.value.fileId)).bytes()))).toBe(`upload ${i}`);
      }
      expect(await files.counts()).toMatchObject({ files: 300, versions: 300 });
      transactions = 0;
      const again = await Promise.all(uploads.map((_, i) => files.upload(`name ${i}`, text('again'))));
      expect(transactions).toBeLessThan(60);
      for (const [i, stored] of again.entries()) expect(stored).toMatchObject({ name: `name ${i}`, version: 2 });
      expect(await files.counts()).toMatchObject({ files: 300, versions: 600 });
    }));

  it('fail together in a batch only if the metadata store fails', () =>
    withFiles(async ({ files, deps: { kv } }) => {
      const uploadAll = () =>
        Promise.allSettled(Array.from({ length: 5 }, (_, i) => files.upload(`name ${i}`, text('x'))));
      const txn = kv.txn.bind(kv);
      kv.txn = async () => {
        throw new CairnError('no_space', 'the disk is full');
      };
      for (const outcome of await uploadAll()) expect(outcome).toMatchObject({ reason: { code: 'no_space' } });
      kv.txn = txn;
      for (const outcome of await uploadAll()) expect(outcome).toMatchObject({ value: { version: 1 } });
    }));

  it('do not wait for an upload whose chunks must be checked', () =>
    withFiles(async ({ files, deps, store }) => {
      let result = () => {};
      const isReleased = new Promise<void>((resolve) => {
        result = resolve;
      });
      const stat = store.stat.bind(store);
      let looks = 0;
      store.stat = async (...asked) => {
        looks += 1;
        await isReleased;
        return stat(...asked);
      };
      async function* content() {
        yield text('slow');
        Object.assign(deps.retention, { deletedCount: 1 });
      }
      const slow = files.upload('slow', content());
      await expect.poll(() => looks).toBe(1);
      expect(await files.upload('other', text('x'))).toMatchObject({ version: 1 });
      result();
      expect(await slow).toMatchObject({ version: 1 });
    }));

  it('are not starved on retry by other uploads to the same name', () =>
    withFiles(async ({ files, deps: { kv } }) => {
      const txn = kv.txn.bind(kv);
      let transactions = 0;
      kv.txn = async (asked) => {
        const isFirst = transactions++ === 0;
        // On a slow disk, a read that overlaps a transaction returns stale data.
        await new Promise((resolve) => setTimeout(resolve, 5));
        return isFirst ? { succeeded: false, revision: 1, results: [] } : txn(asked);
      };
      const counts = [0, 0, 0, 0];
      const uploadMany = async (_: number, client: number) => {
        while (Math.min(...counts) < 3) {
          await files.upload('same', text('x'));
          counts[client]! += 1;
        }
      };
      await Promise.all(counts.map(uploadMany));
    }));

  it.each([
    { name: 'deleted', change: (files: NamedFiles, fileId: string) => files.delete(fileId) },
    { name: 'pruned', change: (files: NamedFiles, fileId: string) => files.prune(fileId, { last: 1 }) },
    { name: 'restored', change: (files: NamedFiles, fileId: string) => files.restore(fileId, 1) },
  ])('are $name while other clients add versions continuously', ({ change }) =>
    withFiles(async ({ files, deps: { kv } }) => {
      const { fileId } = await files.upload('same', text('first'));
      await files.upload('same', text('second'));
      const txn = kv.txn.bind(kv);
      kv.txn = async (asked) => {
        await new Promise((resolve) => setTimeout(resolve, 5));
        return txn(asked);
      };
      let isOver = false;
      const uploadMany = async () => {
        while (!isOver) await files.upload('same', text('x'));
      };
      const uploading = [uploadMany(), uploadMany()];
      await change(files, fileId).finally(() => {
        isOver = true;
      });
      await Promise.all(uploading);
    }),
  );

  it('are counted correctly under concurrent uploads and deletions', () =>
    withFiles(async ({ files }) => {
      const all = Array.from({ length: 60 }, (_, i) => i);
      const stored = await Promise.all(all.map((i) => files.upload(`name ${i}`, text('four'))));
      expect(await files.counts()).toEqual({ files: 60, versions: 60, chunks: 60, bytes: 240 });
      await Promise.all(stored.slice(0, 40).map(({ fileId }) => files.delete(fileId)));
      expect(await files.counts()).toEqual({ files: 20, versions: 20, chunks: 20, bytes: 80 });
    }));

  it('are removed once when deleted or pruned twice concurrently', () =>
    withFiles(async ({ files, deps }) => {
      const { kv } = deps;
      const { fileId } = await files.upload('report', seededRandom(1).bytes(50_000));
      await files.upload('report', text('short'));
      const get = kv.get.bind(kv);
      /** Runs `other` between the read of the file and the read of the counters. */
      const beside = (other: () => Promise<unknown>) => {
        kv.get = async (key, options) => {
          if (!Buffer.from(key).includes('count')) return get(key, options);
          kv.get = get;
          await other();
          return get(key, options);
        };
      };
      beside(() => files.prune(fileId, { last: 1 }));
      expect(await files.prune(fileId, { last: 1 })).toEqual([]);
      beside(() => new NamedFiles(deps).delete(fileId));
      await expect(files.delete(fileId)).rejects.toMatchObject({ code: 'not_found' });
      expect(await files.counts()).toMatchObject({ files: 0, versions: 0, chunks: 0, bytes: 0 });
    }));

  it('get one version per upload from several processes', () =>
    withFiles(async ({ deps }) => {
      const uploads = Array.from({ length: 12 }, (_, i) => new NamedFiles(deps).upload('same', text(`upload ${i}`)));
      const versions = (await Promise.all(uploads)).map(({ version }) => version);
      expect(versions.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 12 }, (_, i) => i + 1));
      const names = Array.from({ length: 40 }, (_, i) => `name ${i}`);
      const processes = [new NamedFiles(deps), new NamedFiles(deps)];
      const stored = await Promise.all(
        names.map((name) => Promise.all(processes.map((files) => files.upload(name, text(name))))),
      );
      for (const both of stored) expect(both.map(({ version }) => version).sort()).toEqual([1, 2]);
      expect(await processes[0]!.counts()).toMatchObject({ files: 41, versions: 12 + 80 });
    }));

  it('are read in pieces sized to the memory budget, which is returned afterwards', async () => {
    const bytes = seededRandom(1).bytes(4_000_000);
    const longest = async (budget: ByteBudget) =>
      withFiles(
        async ({ files }) => {
          const { fileId } = await files.upload('name', bytes);
          const lengths: number[] = [];
          for await (const piece of (await files.open(fileId)).bytes()) lengths.push(piece.length);
          const left = (await files.open(fileId)).bytes();
          await left.next();
          await left.next();
          await left.return(undefined);
          expect(budget.takenBytes).toBe(0);
          return Math.max(...lengths);
        },
        { budget, chunking: { kind: 'fixed', chunkBytes: 4_000_000 } },
      );
    expect(await longest(new ByteBudget(0))).toBe(memoryLimits.firstReadBytes);
    expect(await longest(new ByteBudget(1 << 30))).toBe(unprovenReadBytesMax);
  });

  it.each([undefined, true as const])(
    'drop the read-ahead of a stalled reader, which resumes with the same bytes: recycled %s',
    async (recycles) => {
      const bytes = seededRandom(1).bytes(4_000_000);
      const clock = new ManualClock();
      const budget = new ByteBudget(1 << 30);
      await withFiles(
        async ({ files }) => {
          const { fileId } = await files.upload('name', bytes);
          const pieces = (await files.open(fileId)).bytes(undefined, { recycles });
          const read: Uint8Array[] = [];
          const take = async () => new Uint8Array((await pieces.next()).value as Uint8Array);
          for (let i = 0; i < 6; i++) read.push(await take());
          const taken = budget.takenBytes;
          clock.advance(memoryLimits.stalledPieceMilliseconds);
          await expect.poll(() => budget.takenBytes).toBeLessThan(taken / 2 + 1);
          read.push(await take(), await take());
          expect(read.at(-1)!.length).toBeLessThanOrEqual(2 * memoryLimits.firstReadBytes);
          for await (const piece of pieces) read.push(new Uint8Array(piece));
          expect(Buffer.concat(read).equals(bytes)).toBe(true);
          expect(budget.takenBytes).toBe(0);
        },
        { budget, clock, chunking: { kind: 'fixed', chunkBytes: 900_000 } },
      );
    },
  );

  it('fail with corrupt, never wrong bytes, if chunks or manifests are deleted', () =>
    withFiles(async ({ files, store }) => {
      const { fileId, chunks, manifest } = await files.upload('name', seededRandom(1).bytes(10_000));
      const { bytes } = await files.open(fileId);
      await store.delete([chunks[2]!.digest.hash]);
      await expect(bytesOf(bytes())).rejects.toMatchObject({ code: 'corrupt', subject: { kind: 'chunk' } });
      expect((await bytesOf(bytes({ start: 0, end: chunks[2]!.offset }))).length).toBe(chunks[2]!.offset);
      await store.delete([manifest]);
      await expect(bytesOf(bytes())).rejects.toMatchObject({ code: 'corrupt' });
      await expect(files.chunks(fileId)).rejects.toMatchObject({ code: 'corrupt' });
    }));

  it('are spilled to the store when memory is short, with the same chunks', async () => {
    const bytes = seededRandom(1).bytes(2_000_000);
    const chunking = { kind: 'fixed', chunkBytes: 700_000 } as const;
    const upload = (budget: ByteBudget) =>
      withFiles(
        async ({ files, store }) => {
          const stored = await files.upload('name', streamOf(randomSplit(seededRandom(1), bytes, 50_000)));
          expect((await bytesOf((await files.open(stored.fileId)).bytes())).equals(bytes)).toBe(true);
          expect(budget.takenBytes).toBe(0);
          expect((await store.usage()).blobs).toBe(4);
          return stored.chunks.map((chunk) => formatChecksum(chunk));
        },
        { chunking, budget },
      );
    expect(await upload(new ByteBudget(0))).toEqual(await upload(new ByteBudget(1 << 30)));
  });

  it('stop reading on cancellation', () =>
    withFiles(async ({ files }) => {
      const { fileId } = await files.upload('name', seededRandom(1).bytes(100_000));
      const stop = new AbortController();
      const pieces = (await files.open(fileId)).bytes(undefined, { signal: stop.signal });
      await pieces.next();
      stop.abort();
      await expect(bytesOf(pieces)).rejects.toMatchObject({ code: 'canceled' });
      const left = (await files.open(fileId)).bytes();
      await left.next();
      await left.return(undefined);
      expect(await left.next()).toMatchObject({ done: true });
    }));

  it('have no version when they are canceled after their last byte', async () => {
    const abort = new AbortController();
    class Cancels extends MemoryStore {
      override async write(...asked: Parameters<MemoryStore['write']>) {
        abort.abort();
        return super.write(...asked);
      }
    }
    await withFiles(
      async ({ files }) => {
        const upload = files.upload('a', text('all of it'), { signal: abort.signal });
        await expect(upload).rejects.toMatchObject({ code: 'canceled' });
        expect(await files.findByName('a')).toBeUndefined();
      },
      { store: new Cancels() },
    );
  });

  it('have no version if building the response fails', async () => {
    class Unreadable extends MemoryStore {
      override async open(): Promise<never> {
        throw new CairnError('overloaded', 'too many open files');
      }
    }
    await withFiles(
      async ({ files }) => {
        // Enough chunks that listing them reads the manifest.
        const upload = files.upload('a', seededRandom(1).bytes(1_000_000));
        await expect(upload).rejects.toMatchObject({ code: 'overloaded' });
        expect(await files.findByName('a')).toBeUndefined();
      },
      { store: new Unreadable() },
    );
  });

  it('release all memory when chunks cannot be stored', async () => {
    class Full extends MemoryStore {
      override async write(): Promise<never> {
        throw new CairnError('no_space', 'the disk is full');
      }
    }
    const chunking = { kind: 'fixed', chunkBytes: 1 << 20 } as const;
    await withFiles(
      async ({ files, deps }) => {
        const bytes = seededRandom(1).bytes(8 << 20);
        await expect(files.upload('a', bytes)).rejects.toMatchObject({ code: 'no_space' });
        expect(deps.budget.takenBytes).toBe(0);
      },
      { store: new Full(), chunking },
    );
  });

  it('leave no version behind if the process crashes during the deletion', () =>
    withFiles(async ({ files, deps }) => {
      const { fileId } = await files.upload('a', text('one'));
      await files.upload('a', text('two'));
      const { kv } = deps;
      let isDead = false;
      const dying: KvStore = Object.create(kv, {
        txn: {
          value: async (txn: Txn) => {
            if (isDead) throw new CairnError('unavailable', 'the process has died');
            const result = await kv.txn(txn);
            isDead = true;
            return result;
          },
        },
        get: { value: (key: Uint8Array) => kv.get(key) },
        range: { value: (...asked: Parameters<KvStore['range']>) => kv.range(...asked) },
      });
      await new NamedFiles({ ...deps, kv: dying }).delete(fileId, { purges: true }).catch(() => {});
      expect(await kv.count(prefixRange(textKey('file/')))).toBe(await kv.count(prefixRange(textKey('file/count/'))));
    }));
});
