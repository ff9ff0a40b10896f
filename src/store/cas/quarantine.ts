// Quarantines a damaged copy of a blob: the blob counts as missing until it is stored again, which replaces the copy,
// or a scrub finds it intact. Its intact blocks stay readable until then.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { Log } from '../../lib/log/log.js';
import type { LogPosition, NewRecord } from '../../lib/log/record.js';
import { segmentFileName } from '../../lib/log/segment.js';
import { type BlobLocator, isSameRow } from './files/open-blob.js';
import { type LogLoss, resumedAt } from './log-loss.js';
import { blobRecordBytes, quarantineRecord, quarantineRecordBytes } from './rows/blob-records.js';
import type { BlobRow } from './rows/blob-table.js';
import type { Catalog } from './rows/catalog.js';
import type { StoreReport } from './store-report.js';
import type { BlobCommits } from './writes/blob-commits.js';

export interface QuarantineDeps {
  readonly log: Log;
  readonly catalog: Catalog;
  readonly report: StoreReport;
}

/** Marks the copy immediately. Its record only serves the next start, so writing it is best effort. Never rejects. */
export async function quarantine(
  { log, catalog, report }: QuarantineDeps,
  hash: BlobHash,
  { segment, offset }: LogPosition,
  err: unknown,
): Promise<void> {
  if (!catalog.markDamaged(hash, { segment, offset })) return;
  const blob = formatHash(hash);
  report('error', 'a blob is damaged: it counts as missing until its bytes are stored again', { blob, err });
  try {
    await log.waitForSpace();
    await log.append(quarantineRecord(hash, { segment, offset }), (place) =>
      catalog.usage.addTombstone(place.segment, quarantineRecordBytes()),
    );
  } catch (err) {
    report('warn', 'recording a damaged blob failed; after a restart it may be reported as present', { blob, err });
  }
}

/**
 * Call this when a quarantined copy has proved intact. A quarantine applies to one record, so a copy of that record ends
 * it. Never rejects: the next scrub tries again.
 */
export async function liftQuarantine(
  { log, report }: QuarantineDeps,
  commits: Pick<BlobCommits, 'rewrite' | 'append'>,
  hash: BlobHash,
  copy: LogPosition,
): Promise<void> {
  const blob = formatHash(hash);
  try {
    const isLifted = await commits.rewrite(hash, {
      appliesTo: (row) => isSameRow(row, copy),
      commit: async (row) => commits.append(await readRecord(log, row!), true),
    });
    if (isLifted) report('info', 'a blob that was marked as damaged is intact', { blob });
  } catch (err) {
    report('warn', 'clearing the damage mark of an intact blob failed', { blob, err });
  }
}

/**
 * Call this just before `quarantine`. It records a loss where a mark is not enough: a key record is all that references
 * its value, and recovery can replace the record of a large blob whose content is intact. Never rejects.
 */
export async function recordLoss(
  { log, catalog, loss, report }: QuarantineDeps & { readonly loss: LogLoss },
  hash: BlobHash,
  copy: LogPosition,
): Promise<void> {
  try {
    const row = catalog.find(hash);
    if (row === undefined || row.damaged || !isSameRow(row, copy)) return;
    const isLost = row.keyRecord || ((row.large || row.encoding === 'chunked') && (await isUnreadable(log, row)));
    if (!isLost || loss.pending !== undefined) return;
    const what = `a record in log/${segmentFileName(copy.segment)} was damaged; a restart recovers large blobs`;
    const found = { what, segment: 0, end: log.end };
    await loss.record(found);
    await log.detach(resumedAt(found));
  } catch (err) {
    report('error', 'recording a loss failed', { err });
  }
}

/**
 * After a pass has met damage: reads the records that it has left in the segment, and passes the damaged ones to `damaged`. It
 * searches the whole index, because a damaged record may no longer name its blob.
 */
export async function quarantineUnreadable(
  { log, catalog }: QuarantineDeps,
  inSegment: number,
  damaged: BlobLocator['damaged'],
): Promise<void> {
  const error = new CairnError('corrupt', `compaction cannot read its record in log/${segmentFileName(inSegment)}`);
  const limit = storeLimits.indexStepRowsMax;
  for (let after: BlobHash | undefined; ;) {
    const left = await catalog.list({ after, limit, inSegment });
    for (const { hash } of left) {
      const row = catalog.find(hash);
      if (row?.segment === inSegment && (await isUnreadable(log, row))) await damaged(hash, row, error);
    }
    if (left.length < limit) return;
    after = left.at(-1)!.hash;
  }
}

function isUnreadable(log: Log, row: BlobRow): Promise<boolean> {
  return readRecord(log, row).then(
    () => false,
    (error: unknown) => errorCode(error) === 'corrupt',
  );
}

async function readRecord(log: Log, row: BlobRow): Promise<NewRecord> {
  const record = await log.openRecord(row, blobRecordBytes(row));
  try {
    const { type, version, meta, payloadBytes: end } = record;
    return { type, version, meta: meta.slice(), payload: await record.read({ start: 0, end }) };
  } finally {
    await record.close();
  }
}
