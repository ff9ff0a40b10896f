// The conformance suite for `ObjectStore`; run it on each implementation.

import { describe, expect, it } from 'vitest';
import { errorCode } from '../../src/base/errors.js';
import type { ObjectStore } from '../../src/lib/object-store/object-store.js';
import { seededRandom } from '../support/simulation/random.js';

export interface ObjectStoreUnderTest {
  readonly name: string;
  /** Opens a store whose bucket is empty, apart from earlier tests' objects under their own names. */
  readonly open: () => Promise<ObjectStore>;
}

const mib = 1024 * 1024;
let tests = 0;

export function objectStoreSuite({ name, open }: ObjectStoreUnderTest): void {
  const itOn = (what: string, body: (store: ObjectStore, folder: string) => Promise<void>) =>
    it(what, async () => {
      const store = await open();
      try {
        await body(store, `${process.pid}-${tests++}/`);
      } finally {
        await store.close();
      }
    });

  describe(name, () => {
    itOn('returns a stored object, whole and in ranges', async (store, folder) => {
      const bytes = seededRandom(1).bytes(100_000);
      await store.put(`${folder}a`, [bytes.subarray(0, 7), bytes.subarray(7, 7), bytes.subarray(7)]);
      expect(await store.get(`${folder}a`)).toEqual(bytes);
      expect(await store.get(`${folder}a`, { start: 0, end: 1 })).toEqual(bytes.subarray(0, 1));
      expect(await store.get(`${folder}a`, { start: 65_536, end: 99_999 })).toEqual(bytes.subarray(65_536, 99_999));
    });

    itOn('reads a range into the given memory', async (store, folder) => {
      const bytes = seededRandom(1).bytes(300_000);
      await store.put(`${folder}a`, [bytes]);
      const into = new Uint8Array(new SharedArrayBuffer(300_000), 8, 200_000);
      const found = await store.get(`${folder}a`, { start: 5, end: 200_005 }, { into });
      expect(found!.buffer === into.buffer).toBe(true);
      expect(Buffer.compare(found!, bytes.subarray(5, 200_005))).toBe(0);
      const short = await store.get(`${folder}a`, { start: 200_000, end: 400_000 }, { into });
      expect(Buffer.compare(short!, bytes.subarray(200_000))).toBe(0);
    });

    itOn('truncates a range at the end of the object', async (store, folder) => {
      await store.put(`${folder}a`, [Buffer.from('hello')]);
      expect(await textOf(store.get(`${folder}a`, { start: 3, end: 100 }))).toBe('lo');
      expect(await textOf(store.get(`${folder}a`, { start: 5, end: 6 }))).toBe('');
      expect(await textOf(store.get(`${folder}a`, { start: 50, end: 60 }))).toBe('');
    });

    itOn('stores empty objects', async (store, folder) => {
      await store.put(`${folder}a`, []);
      expect(await textOf(store.get(`${folder}a`))).toBe('');
      expect(await textOf(store.get(`${folder}a`, { start: 0, end: 10 }))).toBe('');
      expect(await namesIn(store, folder)).toEqual(['a 0']);
    });

    itOn('reports a missing object', async (store, folder) => {
      await store.put(`${folder}folder/a`, [Buffer.from('a')]);
      for (const name of ['b', 'folder/b', 'folder/a.']) {
        expect(await store.get(folder + name)).toBeUndefined();
        expect(await store.get(folder + name, { start: 1, end: 2 })).toBeUndefined();
      }
    });

    itOn('accepts the same object again', async (store, folder) => {
      const put = () => store.put(`${folder}a`, [Buffer.from('hello')]);
      await Promise.all([put(), put(), put()]);
      await put();
      expect(await textOf(store.get(`${folder}a`))).toBe('hello');
      expect(await namesIn(store, folder)).toEqual(['a 5']);
    });

    itOn('streams a large object', async (store, folder) => {
      const bytes = seededRandom(2).bytes(11 * mib + 5);
      await store.putLarge(`${folder}large`, bytes.length, async function* (start, end) {
        for (let at = start; at < end; at += 100_000) yield bytes.subarray(at, Math.min(end, at + 100_000));
      });
      expect(await store.get(`${folder}large`)).toEqual(bytes);
      const middle = { start: 5 * mib - 1, end: 9 * mib + 1 };
      expect(await store.get(`${folder}large`, middle)).toEqual(bytes.subarray(middle.start, middle.end));
      expect(await namesIn(store, folder)).toEqual([`large ${bytes.length}`]);
    });

    itOn('leaves nothing of a large object whose bytes cannot be read', async (store, folder) => {
      const failure = new Error('the disk is gone');
      const put = store.putLarge(`${folder}large`, 11 * mib, async function* (start) {
        if (start > 0) throw failure;
        yield new Uint8Array(mib);
        throw failure;
      });
      expect(await put.catch((error) => error)).toBe(failure);
      expect(await store.get(`${folder}large`)).toBeUndefined();
      expect(await namesIn(store, folder)).toEqual([]);
    });

    itOn('lists the names below a prefix', async (store, folder) => {
      const names = ['log/b/10', 'log/b/9', 'log/a/1', 'log/a/p1', 'large/b', 'log.a', 'x_y-z.0'];
      await Promise.all(names.map((name) => store.put(folder + name, [Buffer.from(name)])));
      const lines = names.map((name) => `${name} ${name.length}`).sort();
      expect(await namesIn(store, folder)).toEqual(lines);
      expect(await namesIn(store, folder, 'log/b/')).toEqual(['log/b/10 8', 'log/b/9 7']);
      expect(await namesIn(store, folder, 'l')).toEqual(lines.slice(0, -1));
      expect(await namesIn(store, folder, 'log/b/1')).toEqual(['log/b/10 8']);
      expect(await namesIn(store, folder, 'none')).toEqual([]);
    });

    itOn('deletes a batch of objects, whether they exist or not', async (store, folder) => {
      const names = Array.from({ length: 20 }, (_, i) => `${folder}a/${i}`);
      await Promise.all(names.map((name) => store.put(name, [Buffer.from('a')])));
      await store.delete([...names.slice(1), `${folder}none`, `${folder}a/1`]);
      expect(await namesIn(store, folder)).toEqual(['a/0 1']);
      expect(await store.get(names[5]!)).toBeUndefined();
      await store.delete([names[0]!]);
      await store.delete([names[0]!]);
      await store.delete([]);
      expect(await namesIn(store, folder)).toEqual([]);
    });

    itOn('does nothing for a canceled call', async (store, folder) => {
      const signal = AbortSignal.abort();
      const calls = [
        store.put(`${folder}a`, [Buffer.from('a')], { signal }),
        store.putLarge(`${folder}b`, 1, () => oneByte(), { signal }),
        store.get(`${folder}a`, undefined, { signal }),
      ];
      expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => 'canceled'));
      expect(await namesIn(store, folder)).toEqual([]);
    });

    itOn('is unavailable once it is closed', async (store, folder) => {
      await store.close();
      const calls = [
        store.put(`${folder}a`, []),
        store.putLarge(`${folder}a`, 1, () => oneByte()),
        store.get(`${folder}a`),
        store.delete([`${folder}a`]),
        store.deleteUnfinished(folder, async () => true),
        namesIn(store, folder),
      ];
      expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => 'unavailable'));
    });
  });
}

async function* oneByte(): AsyncGenerator<Uint8Array> {
  yield new Uint8Array(1);
}

const codeOf = (call: Promise<unknown>): Promise<string> => call.then(() => 'no error', errorCode);

async function textOf(bytes: Promise<Uint8Array | undefined>): Promise<string | undefined> {
  return (await bytes) && Buffer.from((await bytes)!).toString();
}

/** Lines of a name and a size, sorted. */
async function namesIn(store: ObjectStore, folder: string, prefix = ''): Promise<string[]> {
  const lines: string[] = [];
  for await (const { name, sizeBytes } of store.list(folder + prefix)) {
    lines.push(`${name.slice(folder.length)} ${sizeBytes}`);
  }
  return lines.sort();
}
