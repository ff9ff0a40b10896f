// Reads the changes in a key span from the per-revision change rows.

import { CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { storeLimits } from '../base/limits/store.js';
import { isInSpan, type KeySpan } from './keys.js';
import type { KvEvent, WatchBatch } from './kv.js';
import { nextValuesCount, rowsIn } from './read-rows.js';
import type { RowReader } from './row-db.js';
import { changeBounds, decodeChange, decodeVersion, revisionOfChange, versionKey } from './rows.js';

/** Change rows per database read. The next call reads again those beyond the last revision of this one. */
const changesReadCountMax = 192;

export interface Changes {
  /** One for each revision that changed something there, in order. */
  readonly batches: readonly WatchBatch[];
  /** The batches are complete up to this revision. */
  readonly through: number;
}

interface FoundChange {
  readonly revision: number;
  readonly key: Uint8Array;
  readonly deleted: boolean;
}

/** Returns the changes of revisions `from` to `to`, or a prefix of them. Throws `corrupt` if a value is missing. */
export async function readChanges(reader: RowReader, from: number, to: number, span: KeySpan): Promise<Changes> {
  const { found, through } = await findChanges(reader, from, to, span);
  const puts = found.filter(({ deleted }) => !deleted).map(({ key, revision }) => versionKey(key, revision));
  const batches: { revision: number; events: KvEvent[] }[] = [];
  /** The values that were read last, which begin with that of `puts[firstPut]`. */
  let rows: (Uint8Array | undefined)[] = [];
  let [firstPut, nextPut, bytes] = [0, 0, 0];
  for (const { key, revision, deleted } of found) {
    if (batches.at(-1)?.revision !== revision) {
      const isEnough = bytes >= metadataLimits.kvPageBytesMax && nextPut >= metadataLimits.kvValuesReadCountMax;
      if (isEnough) return { batches, through: revision - 1 };
      batches.push({ revision, events: [] });
    }
    const { events } = batches.at(-1)!;
    if (deleted) {
      events.push({ kind: 'delete', key, revision });
      continue;
    }
    if (nextPut === firstPut + rows.length) {
      firstPut = nextPut;
      rows = await reader.getMany(puts.slice(nextPut, nextPut + nextValuesCount(rows)));
    }
    const row = rows[nextPut - firstPut];
    if (row === undefined) throw new CairnError('corrupt', 'the value of a metadata change is missing');
    const { createRevision, version, value } = decodeVersion(puts[nextPut++]!, row);
    bytes += value.length;
    events.push({ kind: 'put', item: { key, value, createRevision, revision, version } });
  }
  return { batches, through };
}

/** Collects whole revisions, up to a limit of rows. */
async function findChanges(
  reader: RowReader,
  from: number,
  to: number,
  span: KeySpan,
): Promise<{ found: FoundChange[]; through: number }> {
  const found: FoundChange[] = [];
  let seen = 0;
  let last = from;
  for await (const rows of rowsIn(reader, changeBounds(from, to + 1), false, changesReadCountMax)) {
    for (const [rowKey, row] of rows) {
      const revision = revisionOfChange(rowKey);
      if (seen >= storeLimits.indexStepRowsMax && revision !== last) return { found, through: revision - 1 };
      const { key, deleted } = decodeChange(rowKey, row);
      if (isInSpan(key, span)) found.push({ revision, key, deleted });
      last = revision;
      seen += 1;
    }
  }
  return { found, through: to };
}
