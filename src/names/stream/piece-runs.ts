// Plans the tiered compaction of a stream's pieces. A stream may append many small pieces per second for weeks. Every
// sixteen pieces of one level at its end are merged, as part of an append, into one piece of the next level, up to a
// size limit. Each byte is thus rewritten only a few times, and few pieces stay small.

import { streamLimits } from '../../base/limits/stream.js';

/** This many consecutive small pieces are merged into one. */
const joinedPiecesCount = 16;

/** Consecutive pieces of one level. */
export interface Run {
  readonly start: number;
  readonly pieces: number;
  readonly records: number;
}

export interface Joined {
  /** The start of the new piece, which extends to the end of the stream. */
  readonly start: number;
  /** Indexed by level. Level 0, the unmerged pieces, is nearest the end of the stream. */
  readonly runs: readonly Run[];
}

/** Plans an append of `records` records that extends the stream from `end` to `newEnd`. */
export function joinRuns(runs: readonly Run[], end: number, newEnd: number, records: number): Joined {
  const after = [...runs];
  let start = end;
  let joined = records;
  for (let level = 0; ; level++) {
    const run = after[level] ?? { start, pieces: 0, records: 0 };
    const pieces = run.pieces + 1;
    if (pieces < joinedPiecesCount) {
      after[level] = { start: run.start, pieces, records: run.records + joined };
      return { start, runs: after };
    }
    joined += run.records;
    // The merged piece would be too large. Leave this run and all earlier ones as they are for good.
    if (newEnd - run.start > streamLimits.pieceBytesMax || joined > streamLimits.pieceRecordsCountMax)
      return { start, runs: [] };
    start = run.start;
    after[level] = { start: newEnd, pieces: 0, records: 0 };
  }
}
