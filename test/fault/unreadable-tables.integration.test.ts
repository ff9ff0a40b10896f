// Hides each table of a LevelDB in turn from the readers that page through it. Each gives the right rows or an error, and
// the right rows once the table is back. `unreadable-tables.nightly.system` does the same to the jobs of a whole server.

import { cp, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import { clusterLimits } from '../../src/base/limits/cluster.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { LevelDb } from '../../src/lib/leveldb/level-db.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { everyKey, keyText, textKey } from '../../src/meta/keys.js';
import type { KvStore, RangeOptions } from '../../src/meta/kv.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { openLevelRowDb } from '../../src/meta/level-row-db.js';
import { writeSnapshot } from '../../src/meta/raft/snapshot-file.js';
import { comparePartition } from '../../src/store/replicated/repair/compare-partition.js';
import { splitIntoTables, withoutTable } from '../support/metadata/many-tables.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { openStoreIn } from '../support/stores/local-store.js';

const directory = suiteDirectory('tables');
const [rowsCount, pageCount, tablesCount] = [300, 20, 9];
const names = Array.from({ length: rowsCount }, (_, at) => `key/${String(at).padStart(3, '0')}`);

/** Opens the database again for each table, so that LevelDB has not cached that table. */
async function expectRightOrError<Db extends { close(): Promise<void> }, Result>(
  tables: readonly string[],
  open: () => Promise<Db>,
  read: (db: Db) => Promise<Result>,
  want: Result,
): Promise<void> {
  let failuresCount = 0;
  for (const table of tables) {
    const db = await open();
    try {
      const result = await withoutTable(table, () => read(db).catch(errorCode));
      if (result === 'storage') failuresCount++;
      else expect(result, basename(table)).toEqual(want);
      expect(await read(db)).toEqual(want);
    } finally {
      await db.close();
    }
  }
  expect(failuresCount).toBeGreaterThan(0);
}

const openKv = (path: string) => LevelKv.open({ directory: path, nodeId: 'node' });

async function fillMetadata(name: string): Promise<{ path: string; tables: string[]; revision: number }> {
  const path = join(directory, name);
  const kv = await openKv(path);
  let revision = 0;
  for (let at = 0; at < rowsCount; at += 100) {
    const keys = names.slice(at, at + 100).map(textKey);
    ({ revision } = await kv.txn({ success: keys.map((key) => ({ kind: 'put', key, value: key })) }));
  }
  await kv.close();
  return { path, revision, tables: await splitIntoTables(path, tablesCount) };
}

async function pagedKeys(kv: KvStore, options: RangeOptions): Promise<string[]> {
  const keys: Uint8Array[] = [];
  for (let more = true; more;) {
    const page = await kv.range(everyKey, { limit: pageCount, after: keys.at(-1), ...options });
    keys.push(...page.items.map(({ key }) => key));
    more = page.more;
  }
  return keys.map(keyText);
}

it('lists a full page of rows', async () => {
  const path = join(directory, 'rows');
  const open = () => LevelDb.open(path, 'the rows');
  const db = await open();
  await db.write((set) => {
    for (const name of names) set(textKey(name), textKey(name));
  });
  await db.close();
  const list = async (rows: LevelDb) => (await rows.list({ gte: textKey('key') }, 200)).map(([key]) => keyText(key));
  await expectRightOrError(await splitIntoTables(path, tablesCount), open, list, names.slice(0, 200));
});

it('pages through the metadata, now and at a revision', async () => {
  const { path, tables, revision } = await fillMetadata('pages');
  for (const options of [{ keysOnly: true }, {}, { revision }]) {
    const read = (kv: KvStore) => pagedKeys(kv, options);
    await expectRightOrError(tables, () => openKv(path), read, names);
  }
});

it('reads a key at a revision', async () => {
  const { path, tables, revision } = await fillMetadata('keys');
  const read = (kv: KvStore) =>
    Promise.all(names.map(async (name) => keyText((await kv.get(textKey(name), { revision }))?.value ?? textKey(''))));
  await expectRightOrError(tables, () => openKv(path), read, names);
});

it('lists the metadata after a sector of a table was overwritten under the open database', async () => {
  const { path, tables } = await fillMetadata('sectors');
  const outcomes = new Set<string>();
  for (const table of tables) {
    const copy = join(directory, `sectors-${basename(table)}`);
    await cp(path, copy, { recursive: true });
    const kv = await openKv(copy);
    const bytes = await readFile(table);
    await writeFile(join(copy, basename(table)), bytes.fill(0, 0, Math.min(512, bytes.length)), { flag: 'r+' });
    outcomes.add(await pagedKeys(kv, {}).then((keys) => `${keys.length} keys`, errorCode));
    await kv.close();
  }
  expect([...outcomes].sort()).toEqual([`${rowsCount} keys`, 'corrupt']);
});

it("writes Raft's snapshot", async () => {
  const { path, tables } = await fillMetadata('raft');
  const open = () => openLevelRowDb(path);
  const write = async (db: Awaited<ReturnType<typeof open>>) =>
    hashHex((await writeSnapshot(nodeFileSystem, join(directory, 'snapshot'), db)).hash);
  const db = await open();
  const want = await write(db);
  await db.close();
  await expectRightOrError(tables, open, write, want);
});

it('compares replicas whose index does not fit in memory', async () => {
  lowerLimits(clusterLimits, { comparisonWindowCountMax: pageCount });
  const path = join(directory, 'store');
  const open = () => openStoreIn(path, { indexMemoryBytes: 4096, durability: 'memory' });
  const store = await open();
  const blobs = names.map((name) => ({ bytes: textKey(name), hash: hashBytes(textKey(name)) }));
  await Promise.all(blobs.map(({ bytes }) => store.write(Readable.from([bytes]))));
  await store.close();
  const compare = async (replica: typeof store) => {
    const found: string[] = [];
    for await (const window of comparePartition({ bits: 0 }, 0, new Map([['node', replica]])))
      found.push(...window.map(({ digest }) => hashHex(digest.hash)));
    return found;
  };
  const tables = await splitIntoTables(join(path, 'index'), tablesCount);
  await expectRightOrError(tables, open, compare, blobs.map(({ hash }) => hashHex(hash)).sort());
});
