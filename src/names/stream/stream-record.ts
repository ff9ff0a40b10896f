// Records, and what is known of them without their bytes.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

export interface StreamRecord {
  /** What readers need before anything else, such as the header of a video. */
  readonly isMetadata: boolean;
  /** Whatever the publisher says, a whole number; usually milliseconds. */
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

/** The marks of what lies behind so many bytes: of a record that begins before them, the rest. */
export function marksBehind(marks: readonly RecordMark[], bytes: number): readonly RecordMark[] {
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

/** `invalid_argument` or `too_large` for a record that no stream takes. */
export function checkRecord({ timestamp, bytes: { length } }: StreamRecord): void {
  if (length === 0) throw new CairnError('invalid_argument', 'a record has at least one byte');
  if (length > limits.streamRecordBytesMax) {
    throw new CairnError('too_large', `a record has at most ${limits.streamRecordBytesMax} bytes, not ${length}`);
  }
  // Half of what a number holds exactly, so that differences are exact, too.
  if (Number.isInteger(timestamp) && Math.abs(timestamp) < 2 ** 52) return;
  throw new CairnError('invalid_argument', `the time of a record is a whole number below 2^52, not ${timestamp}`);
}
