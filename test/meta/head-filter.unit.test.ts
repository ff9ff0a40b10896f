// The Bloom filter of head rows saves lookups, and never hides a row.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { HeadFilteredDb } from '../../src/meta/head-filter.js';
import { textKey } from '../../src/meta/keys.js';
import { headKey, stateKey } from '../../src/meta/rows.js';
import { MemoryRowDb } from '../support/metadata/memory-row-db.js';

const head = (name: string) => headKey(textKey(name));
const value = Uint8Array.of(1);

/** The rows are in memory, so whatever is not blocked has finished by the next turn of the event loop. */
function start() {
  const rows = new MemoryRowDb();
  const delays = { write: Promise.resolve(), scan: async () => {} };
  const asked: Uint8Array[] = [];
  const db = new HeadFilteredDb(
    {
      getMany(keys) {
        asked.push(...keys);
        return rows.getMany(keys);
      },
      cursor(bounds, options) {
        const cursor = rows.cursor(bounds, options);
        return {
          next: (count) => cursor.next(count).then((found) => delays.scan().then(() => found)),
          close: () => cursor.close(),
        };
      },
      write: (changes) => delays.write.then(() => rows.write(changes)),
      snapshot: () => rows.snapshot(),
      close: () => rows.close(),
    },
    2,
  );
  const put = (key: Uint8Array) => db.write([{ key, value }]);
  const miss = () => db.getMany([head('x'), head('y')]).then(() => nextTurn());
  return { db, delays, asked, put, miss };
}

it('finds the rows written before, during and after the scan, and looks up no others', async () => {
  const { db, delays, asked, put, miss } = start();
  await put(head('before'));
  await put(stateKey);
  const [write, scan] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  Object.assign(delays, { write: write.promise, scan: () => scan.promise });
  const inFlight = put(head('in flight'));
  await miss();
  write.resolve();
  await inFlight.then(() => nextTurn());
  await put(head('during'));
  scan.resolve();
  await nextTurn();
  await put(head('after'));
  asked.length = 0;
  const keys = [stateKey, ...['before', 'in flight', 'during', 'after'].map(head)];
  const found = await db.getMany(keys.flatMap((key) => [head('absent'), key]));
  expect(found.map((row) => row?.[0])).toEqual(keys.flatMap(() => [undefined, 1]));
  expect(asked).toEqual(keys);
});

it('does not use the filter of a scan that failed', async () => {
  const { db, delays, put, miss } = start();
  await put(head('before'));
  delays.scan = () => Promise.reject(new CairnError('storage', 'unreadable'));
  await miss();
  expect(await db.getMany([head('before')])).not.toContain(undefined);
});

it('forgets deleted rows when lookups keep missing them', async () => {
  const { db, asked, put, miss } = start();
  await miss();
  for (const key of [head('x'), head('y')]) await put(key).then(() => db.write([{ key, value: undefined }]));
  await miss();
  asked.length = 0;
  await miss();
  expect(asked).toEqual([]);
});
