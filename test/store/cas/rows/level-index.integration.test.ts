import fs, { cp, mkdtemp, open as openFile, readdir, rm, stat, truncate } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { type BlobHash, hashHex, toHash } from '../../../../src/base/digest.js';
import { errorCode } from '../../../../src/base/errors.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import type { LogPosition } from '../../../../src/lib/log/record.js';
import type { BlobRow } from '../../../../src/store/cas/rows/blob-table.js';
import type { IndexChange, IndexDb, IndexEntry } from '../../../../src/store/cas/rows/index-db.js';
import { encodeRowKey, firstRowKey, stateKey } from '../../../../src/store/cas/rows/index-row.js';
import { LevelIndex } from '../../../../src/store/cas/rows/level-index.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../../support/simulation/random.js';
import { MemoryIndex } from '../../../support/stores/memory-index.js';

let root: string;
let directory: string;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'cairn-index-'));
  directory = join(root, 'index');
});
afterEach(() => rm(root, { recursive: true, force: true }));

const at = (segment: number, offset: number): LogPosition => ({ segment, offset });
const hashOf = (first: number): BlobHash => toHash(new Uint8Array(32).fill(7).fill(first, 0, 1));
const row = (size: number): BlobRow => ({ size, segment: 3, offset: 4096, large: false });

async function collect(index: IndexDb): Promise<IndexEntry[]> {
  const all: IndexEntry[] = [];
  for await (const entries of index.entries()) all.push(...entries);
  return all;
}

const plain = (entries: readonly IndexEntry[]) => entries.map(({ hash, row }) => ({ hash: hashHex(hash), ...row }));

async function codeOf(work: () => Promise<unknown>): Promise<string> {
  return work().then(
    () => 'no error',
    (error: unknown) => errorCode(error),
  );
}

function randomRow(random: SeededRandom): BlobRow {
  return {
    size: random.pick([0, 1, 65_536, 2 ** 32 + 5, 2 ** 40]),
    segment: random.pick([1, 77, 2 ** 32 - 1]),
    offset: random.pick([4096, 2 ** 32 - 8]),
    large: random.chance(0.2),
  };
}

function randomChanges(random: SeededRandom, hashes: readonly BlobHash[]): IndexChange[] {
  return Array.from({ length: random.between(0, 30) }, () => ({
    hash: random.pick(hashes),
    row: random.chance(0.3) ? undefined : randomRow(random),
  }));
}

const kinds: { name: string; open: () => Promise<IndexDb>; reopen: (index: IndexDb) => Promise<IndexDb> }[] = [
  {
    name: 'LevelIndex',
    open: () => LevelIndex.open(directory),
    async reopen(index) {
      await index.close();
      return LevelIndex.open(directory);
    },
  },
  {
    name: 'MemoryIndex',
    open: async () => new MemoryIndex(),
    reopen: async (index) => (index instanceof MemoryIndex ? index.reopen() : index),
  },
];

describe.each(kinds)('$name', ({ open, reopen }) => {
  test('starts empty and without a position', async () => {
    const index = await open();
    expect(await index.position()).toBeUndefined();
    expect(await collect(index)).toEqual([]);
    expect(await index.list(undefined, 10)).toEqual([]);
    await index.close();
  });

  itRandom('behaves like a map, across reopening', 1, async (random) => {
    const hashes = Array.from({ length: 60 }, () => toHash(random.bytes(32)));
    const oracle = new Map<string, IndexEntry>();
    let index = await open();
    for (let round = 0; round < 40; round++) {
      const changes = randomChanges(random, hashes);
      const position = random.chance(0.1) ? undefined : at(round + 1, random.below(2 ** 40));
      await index.apply(changes, position);
      for (const { hash, row } of changes) {
        if (row === undefined) oracle.delete(hashHex(hash));
        else oracle.set(hashHex(hash), { hash, row });
      }
      if (random.chance(0.2)) index = await reopen(index);
      const want = plain([...oracle.values()]).sort((a, b) => (a.hash < b.hash ? -1 : 1));
      expect(await index.position()).toEqual(position);
      expect(plain(await collect(index))).toEqual(want);
      const after = random.pick([undefined, ...hashes]);
      const limit = random.between(1, 70);
      const later = want.filter(({ hash }) => after === undefined || hash > hashHex(after)).slice(0, limit);
      expect(plain(await index.list(after, limit))).toEqual(later);
    }
    await index.close();
    await LevelIndex.destroy(directory);
  });

  test('lists entries as of the call', async () => {
    const index = await open();
    await index.apply([{ hash: hashOf(1), row: row(1) }], at(1, 1));
    const walk = index.entries()[Symbol.asyncIterator]();
    const first = await walk.next();
    await index.apply([{ hash: hashOf(2), row: row(2) }], at(1, 2));
    expect(plain(first.value ?? [])).toEqual(plain([{ hash: hashOf(1), row: row(1) }]));
    expect((await walk.next()).done).toBe(true);
    await index.close();
  });

  test('is unavailable when closed', async () => {
    const index = await open();
    await index.close();
    await index.close();
    for (const work of [
      () => index.position(),
      () => index.apply([], at(1, 1)),
      () => index.list(undefined, 1),
      () => collect(index),
    ]) {
      expect(await codeOf(work)).toBe('unavailable');
    }
  });
});

describe('LevelIndex on disk', () => {
  test('reads more rows than one step takes', async () => {
    const random = seededRandom(1);
    const count = storeLimits.indexStepRowsMax + 10;
    const index = await LevelIndex.open(directory);
    const changes = Array.from({ length: count }, () => ({ hash: toHash(random.bytes(32)), row: row(1) }));
    await index.apply(changes, at(1, 1));
    expect((await collect(index)).length).toBe(count);
    expect((await index.list(undefined, count + 1)).length).toBe(count);
    await index.close();
  });

  test('refuses a second opener', async () => {
    const index = await LevelIndex.open(directory);
    expect(await codeOf(() => LevelIndex.open(directory))).toBe('unavailable');
    await index.close();
    await (await LevelIndex.open(directory)).close();
  });

  test('destroy leaves nothing, also of an index that is damaged or absent', async () => {
    await LevelIndex.destroy(directory);
    const index = await LevelIndex.open(directory);
    await index.apply([{ hash: hashOf(1), row: row(1) }], at(1, 1));
    await index.close();
    await truncate(join(directory, 'CURRENT'), 3);
    expect(await codeOf(() => LevelIndex.open(directory))).toBe('corrupt');
    await LevelIndex.destroy(directory);
    expect(await readdir(root)).toEqual([]);
    const fresh = await LevelIndex.open(directory);
    expect(await fresh.position()).toBeUndefined();
    await fresh.close();
  });

  test('counts as damaged if a new table has a wrong bit, before LevelDB can compact it', async () => {
    const index = await LevelIndex.open(directory);
    await index.apply([{ hash: hashOf(1), row: row(1) }], at(1, 8));
    await index.close();
    // A start turns the write-ahead log into a table.
    await (await LevelIndex.open(directory)).close();
    const table = join(directory, (await readdir(directory)).find((name) => name.endsWith('.ldb'))!);
    const bytes = await fs.readFile(table);
    await fs.writeFile(table, bytes.with(20, bytes[20]! ^ 1));
    await expect(LevelIndex.open(directory)).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining(table),
    });
  });

  test('counts as damaged after an interrupted destroy', async () => {
    const index = await LevelIndex.open(directory);
    await index.apply([{ hash: hashOf(1), row: row(1) }], at(1, 1));
    await index.close();
    const files = (await readdir(directory)).length;
    for (let removed = 0; removed < files; removed++) {
      const { rm } = fs;
      let left = 1;
      vi.spyOn(fs, 'rm').mockImplementation(async (path, options) => {
        if (left-- === 0) throw new Error('that is all for today');
        await rm(path, options);
      });
      syncBuiltinESMExports();
      await expect(LevelIndex.destroy(directory)).rejects.toThrow();
      vi.restoreAllMocks();
      syncBuiltinESMExports();
      expect(await codeOf(() => LevelIndex.open(directory))).toBe('corrupt');
    }
    await LevelIndex.destroy(directory);
    expect(await readdir(root)).toEqual([]);
  });

  test('counts as damaged if the process dies during a full scan', async () => {
    const index = await LevelIndex.open(directory);
    await index.apply([{ hash: hashOf(1), row: row(1) }], at(1, 1));
    const walk = index.entries()[Symbol.asyncIterator]();
    await walk.next();
    const asLeft = join(root, 'as-left');
    await cp(directory, asLeft, { recursive: true });
    expect((await walk.next()).done).toBe(true);
    await index.close();
    expect(await codeOf(() => LevelIndex.open(asLeft))).toBe('corrupt');
    await LevelIndex.destroy(asLeft);
    await (await LevelIndex.open(asLeft)).close();
    await (await LevelIndex.open(directory)).close();
  });

  test('within a batch the last change of a hash wins, also across steps', async () => {
    const index = await LevelIndex.open(directory);
    const fillers = Array.from({ length: storeLimits.indexStepRowsMax }, (_, i) => ({
      hash: hashOf(i % 50),
      row: row(i),
    }));
    const gone = { hash: hashOf(60), row: undefined };
    await index.apply(
      [{ hash: hashOf(60), row: row(1) }, ...fillers, gone, { hash: hashOf(49), row: row(7) }],
      at(1, 1),
    );
    const rows = plain(await collect(index));
    const last = storeLimits.indexStepRowsMax - 50;
    expect(rows.map(({ size }) => size)).toEqual([...Array.from({ length: 49 }, (_, i) => last + i), 7]);
    await index.close();
  });

  const meddling: { name: string; meddle: (db: Level<Uint8Array, Uint8Array>) => Promise<void> }[] = [
    { name: 'another format', meddle: (db) => db.put(Buffer.from('m/format'), Buffer.from('cairn index 1')) },
    { name: 'no format', meddle: (db) => db.del(Buffer.from('m/format')) },
    { name: 'a row lost', meddle: (db) => db.del(encodeRowKey(hashOf(1))) },
    { name: 'a damaged state', meddle: (db) => db.put(stateKey, new Uint8Array(36)) },
    { name: 'a short state', meddle: (db) => db.put(stateKey, new Uint8Array(1)) },
    { name: 'a state lost', meddle: (db) => db.del(stateKey) },
    { name: 'an empty row', meddle: (db) => db.put(encodeRowKey(hashOf(1)), new Uint8Array(0)) },
    { name: 'a key cut short', meddle: (db) => db.put(firstRowKey, new Uint8Array(36)) },
    {
      name: 'rows exchanged',
      async meddle(db) {
        const [one, two] = await db.getMany([encodeRowKey(hashOf(1)), encodeRowKey(hashOf(2))]);
        await db.put(encodeRowKey(hashOf(1)), two!);
        await db.put(encodeRowKey(hashOf(2)), one!);
      },
    },
    {
      name: 'a resurrected older row',
      async meddle(db) {
        const key = encodeRowKey(hashOf(1));
        const old = (await db.get(key))!;
        await db.close();
        const index = await LevelIndex.open(directory);
        await index.apply([{ hash: hashOf(1), row: row(99) }], at(1, 9));
        await index.close();
        await db.open();
        await db.put(key, old);
      },
    },
  ];
  test.each(meddling)('detects $name', async ({ meddle }) => {
    const index = await LevelIndex.open(directory);
    await index.apply(
      [
        { hash: hashOf(1), row: row(1) },
        { hash: hashOf(2), row: row(2) },
      ],
      at(1, 1),
    );
    await index.close();
    const db = new Level<Uint8Array, Uint8Array>(directory, { keyEncoding: 'view', valueEncoding: 'view' });
    await meddle(db);
    await db.close();
    expect(await codeOf(readAll)).toBe('corrupt');
  });

  test('is rebuilt at the next start once any call has found damage, and not before', async () => {
    const reading: readonly ((index: LevelIndex) => unknown)[] = [
      (index) => index.rowNow(hashOf(1)),
      (index) => index.rows([hashOf(1)]),
      (index) => index.list(undefined, 10),
      (index) => index.apply([{ hash: hashOf(1), row: undefined }], at(1, 2)),
    ];
    for (const read of reading) {
      await LevelIndex.destroy(directory);
      const index = await LevelIndex.open(directory);
      await index.apply([{ hash: hashOf(1), row: row(1) }], at(1, 1));
      await index.close();
      const db = new Level<Uint8Array, Uint8Array>(directory, { keyEncoding: 'view', valueEncoding: 'view' });
      await db.put(encodeRowKey(hashOf(1)), new Uint8Array(36));
      await db.close();
      const damaged = await LevelIndex.open(directory);
      expect(await codeOf(async () => read(damaged))).toBe('corrupt');
      expect(damaged.rowNow(hashOf(2))).toBeUndefined();
      await damaged.close();
      expect(await codeOf(() => LevelIndex.open(directory))).toBe('corrupt');
    }
  });

  async function readAll(): Promise<{ position: LogPosition | undefined; rows: unknown[] }> {
    const index = await LevelIndex.open(directory);
    try {
      return { position: await index.position(), rows: plain(await collect(index)) };
    } finally {
      await index.close();
    }
  }

  let corrupt = 0;
  itRandom(
    'damaged files read as corrupt or as an earlier state',
    10,
    async (random) => {
      const hashes = Array.from({ length: 200 }, () => toHash(random.bytes(32)));
      await LevelIndex.destroy(directory);
      let history = new MemoryIndex();
      let index = await LevelIndex.open(directory);
      for (let batch = 0; batch < 12; batch++) {
        const changes = randomChanges(random, hashes);
        await index.apply(changes, at(1, batch + 1));
        await history.apply(changes, at(1, batch + 1));
        if (random.chance(0.2)) {
          await index.close();
          index = await LevelIndex.open(directory);
        }
      }
      await index.close();
      await damageOneFile(random);
      const got = await readAll().catch((error: unknown) => errorCode(error));
      if (typeof got === 'string') {
        expect(got).toBe('corrupt');
        corrupt++;
        return;
      }
      history = history.reopen(got.position?.offset ?? 0);
      expect(got.rows).toEqual(plain(await collect(history)));
    },
    () => expect(corrupt).toBeGreaterThan(0),
  );

  async function damageOneFile(random: SeededRandom): Promise<void> {
    const path = join(directory, random.pick((await readdir(directory)).sort()));
    const { size } = await stat(path);
    if (random.chance(0.1)) return rm(path);
    // Wrong bytes in a table can make LevelDB abort the process, so those are left out here.
    if (random.chance(0.3) || path.endsWith('.ldb')) return truncate(path, random.below(size + 1));
    if (size === 0) return;
    const file = await openFile(path, 'r+');
    await file.write(random.bytes(random.between(1, 8)), 0, undefined, random.below(size));
    await file.close();
  }
});
