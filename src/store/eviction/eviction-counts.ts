// What a cache has evicted and refused since the server started, for its metrics.

const [minute, hour, day] = [60, 3600, 86_400];

/** The upper bounds of the histogram of idle times, in seconds. */
export const idleSecondsBounds = [minute, 10 * minute, hour, 4 * hour, 12 * hour, day, 3 * day, 7 * day, 30 * day];

export class EvictionCounts {
  blobs = 0;
  /** The size of the blobs as clients read them. */
  bytes = 0;
  /** The share of `bytes` that was evicted first, because its cache keys were gone. */
  unneededBytes = 0;
  /**
   * Blobs that were evicted within one lease period of their last use, and those of them whose lease had not expired.
   * Both omit the blobs of removed keys on which no build relied.
   */
  readonly early = { recent: 0, leased: 0 };
  refusedWrites = 0;
  /** The evicted blobs by the time since their last use, for each bound. The last count is for longer times. */
  readonly byIdleSeconds: number[] = new Array(idleSecondsBounds.length + 1).fill(0);
  idleSecondsSum = 0;

  add(
    size: number,
    idleSeconds: number,
    kind: Record<'isUnneeded' | 'isHarmless' | 'isLeased' | 'isRecent', boolean>,
  ): void {
    this.blobs++;
    this.bytes += size;
    if (kind.isUnneeded) this.unneededBytes += size;
    if (kind.isLeased && !kind.isHarmless) this.early.leased++;
    if (kind.isRecent && !kind.isHarmless) this.early.recent++;
    this.byIdleSeconds[idleSecondsBounds.filter((bound) => bound < idleSeconds).length]!++;
    this.idleSecondsSum += idleSeconds;
  }
}
