// Verifies every byte of a closed log without changing it. That includes bytes that no reader needs, such as the second
// copy of a header, since any corruption is a sign of a failing disk.

import { join } from 'node:path';
import { errorCode } from '../../base/errors.js';
import { verifyBlocks } from './block-checksums.js';
import { FilePool } from './file-pool.js';
import type { FileSystem } from './file-system.js';
import {
  isBefore,
  type LogPosition,
  type RecordPlace,
  recordHeadBytes,
  recordHeaderBytes,
  type ScannedRecord,
} from './record.js';
import { type FoundSegment, withEnds } from './recovery.js';
import { scanSealed } from './scanner.js';
import { parseSegmentFileName, type Segment, segmentFileName } from './segment.js';
import { decodeSegmentHeader, encodeSegmentHeader, segmentHeaderAreaBytes } from './segment-header.js';

export interface LogCheck {
  readonly fs: FileSystem;
  readonly directory: string;
  /** Whether the last process closed the log. Otherwise its last records may be torn. */
  readonly wasClosed: boolean;
  /** Everything before this position is known to have been durable. */
  readonly durableTo?: LogPosition | undefined;
  /** Called with each record in log order. `payload` is undefined if it is damaged. */
  readonly onRecord: (record: ScannedRecord, payload: Uint8Array | undefined) => void | Promise<void>;
  /** Called with each damaged range, except damaged payloads. */
  readonly onFlaw: (flaw: LogFlaw) => void;
}

export interface LogFlaw extends RecordPlace {
  readonly path: string;
  /** Whether the range may have held records. */
  readonly isLoss: boolean;
}

/** Throws `failed_precondition` if a newer program has written the log. */
export async function checkLog(check: LogCheck): Promise<void> {
  const { fs, directory } = check;
  const ids = (await fs.list(directory)).map(parseSegmentFileName).filter((id) => id !== undefined);
  const found: FoundSegment[] = [];
  // The check reads one segment at a time.
  const pool = new FilePool(fs, 1);
  try {
    for (const id of ids.sort((a, b) => a - b)) {
      const segment = await openSegment(check, pool, id);
      if (segment !== undefined) found.push(segment);
    }
    for (const segment of withEnds(found).values()) await checkSegment(check, segment);
  } finally {
    await Promise.all(found.map(({ file }) => file.close()));
  }
}

async function openSegment(
  { fs, directory, onFlaw }: LogCheck,
  pool: FilePool,
  id: number,
): Promise<FoundSegment | undefined> {
  const file = await fs.open(join(directory, segmentFileName(id)), 'read');
  if (file === undefined) return undefined;
  try {
    const area = new Uint8Array(segmentHeaderAreaBytes);
    const got = await file.read(area, 0);
    const size = await file.size();
    const decoded = decodeSegmentHeader(area.subarray(0, got));
    const header = decoded?.segment === id ? decoded : undefined;
    if (header === undefined || Buffer.compare(area, encodeSegmentHeader(header)) !== 0) {
      // Without a header, no record of the segment can be read.
      const isLoss = header === undefined;
      onFlaw({ path: file.path, segment: id, offset: 0, length: isLoss ? size : segmentHeaderAreaBytes, isLoss });
    }
    return { id, file: pool.add(file), header, size };
  } catch (error) {
    await file.close();
    throw error;
  }
}

async function checkSegment({ onRecord, onFlaw, wasClosed, durableTo }: LogCheck, segment: Segment): Promise<void> {
  const { id, file, end, sealed } = segment;
  // Without a header no record is readable, and `openSegment` has already reported that.
  if (segment.header === undefined) return;
  const visit = async (record: ScannedRecord) => {
    const { payload, isPadded } = await readRecord(segment, record);
    if (!isPadded) onFlaw({ path: file.path, ...record.place, isLoss: false });
    await onRecord(record, payload);
  };
  await scanSealed(segment, segmentHeaderAreaBytes, visit, ({ start, end: damagedEnd }) => {
    const wasDurable = durableTo !== undefined && isBefore({ segment: id, offset: start }, durableTo);
    const isTorn = !sealed && !wasClosed && damagedEnd === end && !wasDurable;
    if (!isTorn) onFlaw({ path: file.path, segment: id, offset: start, length: damagedEnd - start, isLoss: true });
  });
}

/** Returns the payload if it is intact, and whether the padding is all zeros. */
async function readRecord(
  { file }: Segment,
  { place, meta, payloadBytes }: ScannedRecord,
): Promise<{ readonly payload: Uint8Array | undefined; readonly isPadded: boolean }> {
  const bytes = new Uint8Array(place.length);
  const got = await file.read(bytes, place.offset);
  const headBytes = recordHeadBytes(meta.length, payloadBytes);
  const payload = bytes.subarray(headBytes, Math.min(got, headBytes + payloadBytes));
  const isPadded = bytes.subarray(headBytes + payloadBytes).every((byte) => byte === 0);
  try {
    verifyBlocks(payload, bytes.subarray(recordHeaderBytes + meta.length, headBytes), file.path, payloadBytes);
    return { payload, isPadded };
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    return { payload: undefined, isPadded };
  }
}
