// Applies the registered log objects at the start of a session, in log order, and prefetches their tables of contents.

import { bucketLimits } from '../../../base/limits/bucket.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { KeyValue } from '../../../meta/kv.js';
import { decodeObjectRow, type ObjectRow } from '../format/commit-log-rows.js';
import type { Contents } from '../format/log-object.js';
import type { ObjectRows } from './object-rows.js';

export interface LoadObjectsDeps {
  readonly rows: ObjectRows;
  /** Called before the objects are loaded, and may make the catalog load lazily. */
  readonly beforeLoad: (objects: readonly ObjectRow[]) => Promise<void>;
}

/** `registered` has the metadata row of each object, by name. Skips the objects that a checkpoint has supplied. */
export async function loadObjects(
  { rows, beforeLoad }: LoadObjectsDeps,
  registered: ReadonlyMap<string, KeyValue>,
  contentsOf: (row: ObjectRow) => Promise<Contents>,
): Promise<void> {
  const objects = [...registered].flatMap(([name, item]) => {
    if (rows.has(name)) return [];
    const row = decodeObjectRow(name, item);
    return [{ row, position: row.packedAt ?? item.createRevision }];
  });
  objects.sort((a, b) => a.position - b.position || Number(isPack(a.row)) - Number(isPack(b.row)));
  rows.beginLoading(new Set(registered.keys()));
  await beforeLoad(objects.map(({ row }) => row));
  const { loader } = rows.catalog;
  const uncovered = objects.filter(({ row }) => loader?.findCovered(row.name) === undefined);
  const ahead: Promise<Contents>[] = [];
  let next = 0;
  for (const { row, position } of objects) {
    while (next < uncovered.length && ahead.length < bucketLimits.bucketContentsAheadCountMax) {
      const contents = contentsOf(uncovered[next++]!.row);
      contents.catch(() => {});
      ahead.push(contents);
    }
    rows.load(row, position, loader?.findCovered(row.name) ?? (await ahead.shift()!));
    if (rows.catalog.changedCount >= storeLimits.indexLagRowsMax) await rows.catalog.keepUp();
  }
  await rows.endLoading();
}

function isPack({ packedAt }: ObjectRow): boolean {
  return packedAt !== undefined;
}
