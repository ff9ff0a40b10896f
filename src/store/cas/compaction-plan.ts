// Decides which segments of the log are worth compacting. Copying is bounded by what it gains: the more the space is
// needed, the smaller the dead fraction that justifies it.

import { savingsLimits } from '../../base/limits/savings.js';
import type { SegmentInfo } from '../../lib/log/segment.js';

export interface MeasuredSegment extends SegmentInfo {
  /** The bytes that compacting it frees. */
  readonly gainBytes: number;
}

/** The dead fraction that a segment must exceed, by how much its space is needed. */
const deadFractionMin = {
  usual: 0.5,
  thorough: savingsLimits.thoroughCompactionDeadFraction,
  /** Includes what compressing the cold records saves. */
  conversion: 1 / 16,
  /** An upload has left scattered garbage among its chunks, and no later delete would add to it. */
  scattered: 1 / 16,
  /** A cache would otherwise refuse writes. */
  exhausted: 0.05,
  /** A write or `cairn gc` waits for the space. */
  all: 1 / 256,
  'full-disk': 0,
} as const;

export type SpaceNeed = keyof typeof deadFractionMin;

/** The fraction of a segment that a usual compaction copies at most. */
export const usualCopiedFraction: number = 1 - deadFractionMin.usual;

/** A full cache leaves this fraction of its log dead, except in segments that are nearly empty. */
const [cacheDeadFraction, nearlyEmptyDeadFraction] = [0.1, 0.9];

const deadFraction = ({ gainBytes, bytes }: MeasuredSegment) => gainBytes / bytes;

/** Returns the segments to compact, best first. */
export function planCompaction(segments: readonly MeasuredSegment[], need: SpaceNeed): MeasuredSegment[] {
  return bestAbove(segments, deadFractionMin[need]);
}

/** The plan for segments in which deletions have paused. It keeps the dead space below twice the free space. */
export function planSettled(segments: readonly MeasuredSegment[], freeBytesPerLogByte: number): MeasuredSegment[] {
  const { exhausted, thorough } = deadFractionMin;
  return bestAbove(segments, Math.max(exhausted, Math.min(thorough, 2 * freeBytesPerLogByte)));
}

function bestAbove(segments: readonly MeasuredSegment[], fraction: number): MeasuredSegment[] {
  return segments
    .filter((segment) => deadFraction(segment) > fraction)
    .sort((a, b) => deadFraction(b) - deadFraction(a));
}

/**
 * The plan of a full cache, given all segments of its `log`. Blobs that were written together are mostly evicted in close
 * succession, so a segment is compacted as late as possible. Any sooner, the copies would be evicted next.
 */
export function planForCache(segments: readonly MeasuredSegment[], log: readonly MeasuredSegment[]): MeasuredSegment[] {
  let excessBytes = log.reduce((sum, { gainBytes, bytes }) => sum + gainBytes - cacheDeadFraction * bytes, 0);
  // The oldest segment comes first, because only its tombstones are dropped.
  const worthwhile = planCompaction(segments, 'thorough').sort((a, b) => Number(b === log[0]) - Number(a === log[0]));
  const plan: MeasuredSegment[] = [];
  for (const segment of worthwhile) {
    if (excessBytes <= 0 && deadFraction(segment) < nearlyEmptyDeadFraction) continue;
    plan.push(segment);
    excessBytes -= segment.gainBytes;
  }
  return plan;
}
