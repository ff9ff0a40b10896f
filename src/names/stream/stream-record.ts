// Stream records, and their descriptions without the payload.

import { CairnError } from '../../base/errors.js';
import { mib } from '../../base/units.js';

/** Largest record. A response with one record and its position still fits `responseBytesMax`. */
const streamRecordBytesMax = 3 * mib - 128;

export interface StreamRecord {
  /** Marks data that a reader needs before any other, such as a video header. */
  readonly isMetadata: boolean;
  /** An integer chosen by the publisher, usually milliseconds. */
  readonly timestamp: number;
  readonly bytes: Uint8Array;
}

export interface RecordMark extends Pick<StreamRecord, 'isMetadata' | 'timestamp'> {
  readonly length: number;
}

export function markOf({ isMetadata, timestamp, bytes }: StreamRecord): RecordMark {
  return { isMetadata, timestamp, length: bytes.length };
}

export function totalLength(records: readonly RecordMark[]): number {
  return records.reduce((sum, { length }) => sum + length, 0);
}

/** Drops the first `bytes` bytes of the records, shortening the one that straddles that offset. */
export function marksAfter(marks: readonly RecordMark[], bytes: number): readonly RecordMark[] {
  let skipped = 0;
  for (const [at, mark] of marks.entries()) {
    if (skipped + mark.length <= bytes) {
      skipped += mark.length;
      continue;
    }
    const rest = marks.slice(at + 1);
    return [{ ...mark, length: skipped + mark.length - bytes }, ...rest];
  }
  return [];
}

/** Throws `invalid_argument` or `too_large` for an invalid record. */
export function checkRecord({ timestamp, bytes: { length } }: StreamRecord): void {
  if (length === 0) throw new CairnError('invalid_argument', 'a record must not be empty');
  if (length > streamRecordBytesMax) {
    throw new CairnError('too_large', `a record must be at most ${streamRecordBytesMax} bytes, got ${length}`);
  }
  // Half the safe integer range, so that differences between timestamps are exact too.
  if (Number.isInteger(timestamp) && Math.abs(timestamp) < 2 ** 52) return;
  throw new CairnError('invalid_argument', `a record's timestamp must be an integer below 2^52, got ${timestamp}`);
}
