// Quarantines a damaged copy of a blob: the blob counts as missing until it is stored again, which replaces the copy.
// Its intact blocks stay readable until then.

import { type BlobHash, formatHash } from '../../base/digest.js';
import type { Log } from '../../lib/log/log.js';
import type { LogPosition } from '../../lib/log/record.js';
import { quarantineRecord, quarantineRecordBytes } from './rows/blob-records.js';
import type { Catalog } from './rows/catalog.js';
import type { StoreReport } from './store-report.js';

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
