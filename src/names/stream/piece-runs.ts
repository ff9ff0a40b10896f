// Which pieces of a stream become one. A live stream may add a small piece many times a second, for weeks. So when it has sixteen small
// pieces at its end, they are stored once more as one, together with what is being added; of sixteen such pieces one is made again, as
// long as that is not too large. So each byte is written a few times at most, and few pieces stay small.

import { limits } from '../../base/limits.js';

/** Pieces one behind the other that were joined equally often. */
export interface Run {
  readonly start: number;
  readonly pieces: number;
  readonly records: number;
}

export interface Joined {
  /** Where the new piece begins: it has all that lies behind. */
  readonly start: number;
  /** From the pieces that were never joined up. They lie at the end. */
  readonly runs: readonly Run[];
}

/** What becomes of the runs when so many records are added behind `end`, up to `newEnd`. */
export function joinRuns(runs: readonly Run[], end: number, newEnd: number, records: number): Joined {
  const after = [...runs];
  let start = end;
  let joined = records;
  for (let level = 0; ; level++) {
    const run = after[level] ?? { start, pieces: 0, records: 0 };
    const pieces = run.pieces + 1;
    if (pieces < limits.joinedPiecesCount) {
      after[level] = { start: run.start, pieces, records: run.records + joined };
      return { start, runs: after };
    }
    joined += run.records;
    // What is large enough stays as it is, and so does all before it.
    if (newEnd - run.start > limits.pieceBytesMax || joined > limits.pieceRecordsCountMax) return { start, runs: [] };
    start = run.start;
    after[level] = { start: newEnd, pieces: 0, records: 0 };
  }
}
