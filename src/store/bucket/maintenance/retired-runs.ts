// Keeps the objects of an unregistered sorted run while a server may still load its index from them. A load can take hours,
// and holding the read watermark for that long would keep every other dead object too.

import { metadataLimits } from '../../../base/limits/metadata.js';
import { prefixRange, present, textKey } from '../../../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../../../meta/kv.js';
import { readRows } from '../../../meta/within-ranges.js';
import { encodeReplaced } from '../delete/dead-objects.js';
import {
  decodeSession,
  headKey,
  nameAfter,
  replacedKey,
  retiredPrefix,
  sessionsPrefix,
} from '../format/commit-log-rows.js';
import { objectNamesOf, type RunRow } from '../format/sorted-run.js';
import type { SessionChanges } from '../log/session-changes.js';

type Metadata = Pick<KvStore, 'range'>;

/** Belongs in the transaction that unregisters the run. */
export function retireRun(run: RunRow): Operation {
  return { kind: 'put', key: textKey(retiredPrefix + run.name), value: encodeReplaced(objectNamesOf(run)) };
}

/** Passes some of the runs that no load can need to `DeadObjects`. */
export async function releaseRetiredRuns(kv: Metadata, changes: Pick<SessionChanges, 'make'>): Promise<void> {
  const retired = await rowsUnder(kv, retiredPrefix);
  if (retired.length === 0) return;
  const loading = (await rowsUnder(kv, sessionsPrefix)).filter(
    ({ value }) => decodeSession(value).index === 'indexing',
  );
  const free = retired
    .filter(({ revision }) => loading.every(({ createRevision }) => createRevision > revision))
    .slice(0, metadataLimits.kvOperationsCountMax / 4);
  if (free.length === 0) return;
  const moves = free.flatMap(({ key, value }): Operation[] => [
    { kind: 'delete', range: { start: key } },
    { kind: 'put', key: replacedKey(nameAfter(retiredPrefix, key)), value },
  ]);
  // The watermarks advance only with the commit log.
  const head = { kind: 'put', key: headKey, value: textKey(retiredPrefix) } as const;
  await changes.make({ compares: free.map(({ key }) => present(key)), success: [...moves, head] });
}

/** Whether the run that this object belongs to is retired. */
export async function isRetired(kv: Pick<KvStore, 'get'>, object: string): Promise<boolean> {
  return (await kv.get(textKey(retiredPrefix + object.slice(0, object.lastIndexOf('/'))))) !== undefined;
}

function rowsUnder(kv: Metadata, prefix: string): Promise<readonly KeyValue[]> {
  return readRows(kv, prefixRange(textKey(prefix)));
}
