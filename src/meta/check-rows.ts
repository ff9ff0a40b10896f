// Verifies the checksum of every metadata row, and that every key's current version exists.

import { errorCode } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import type { Row, RowReader } from './row-db.js';
import { decodeHead, decodeVersion, headBounds, keyOfHead, type RowBounds, versionBounds, versionKey } from './rows.js';

const all = { start: new Uint8Array(0), end: undefined };

/** Returns the number of rows that are damaged or missing. */
export async function countBadRows(db: RowReader): Promise<number> {
  let bad = 0;
  await eachStep(db, versionBounds(all), async (rows) => {
    bad += rows.filter(([key, row]) => !isIntact(() => decodeVersion(key, row))).length;
  });
  await eachStep(db, headBounds(all), async (rows) => {
    const whole = rows.filter(([key, row]) => isIntact(() => decodeHead(key, row)));
    const versions = whole.map(([key, row]) => versionKey(keyOfHead(key), decodeHead(key, row).revision));
    const values = await db.getMany(versions);
    bad += rows.length - whole.length + values.filter((value) => value === undefined).length;
  });
  return bad;
}

function isIntact(decode: () => unknown): boolean {
  try {
    decode();
    return true;
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    return false;
  }
}

async function eachStep(db: RowReader, bounds: RowBounds, visit: (rows: readonly Row[]) => Promise<void>) {
  const cursor = db.cursor(bounds);
  try {
    for (let rows = await cursor.next(storeLimits.indexStepRowsMax); rows.length > 0;) {
      await visit(rows);
      rows = await cursor.next(storeLimits.indexStepRowsMax);
    }
  } finally {
    await cursor.close();
  }
}
