// Turns the samples of a history into the points of a chart.

import type { Sample } from '../../base/monitoring/history.js';

export interface Point {
  readonly time: number;
  /** Undefined in a gap. */
  readonly sample?: Sample;
}

/** One point at the end of each sample, and one in each gap, which interrupts the lines. */
export function timeline(samples: readonly Sample[]): Point[] {
  return samples
    .filter(({ start, end }) => end > start)
    .flatMap((sample, at, all) => {
      const point = { time: sample.end, sample };
      return at > 0 && all[at - 1]!.end < sample.start ? [{ time: sample.start }, point] : [point];
    });
}
