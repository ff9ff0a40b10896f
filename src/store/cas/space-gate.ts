// Backpressure on a disk that is filling up. A write that would take the room that compaction needs waits while garbage
// collection and compaction free space. The gate refuses nothing: once they have nothing left to free, or after a time
// limit, the write proceeds, and fails only if the disk is really full.

import { resultWithin } from '../../base/async/result-within.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { storeLimits } from '../../base/limits/store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import { mib } from '../../base/units.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Compactor } from './compactor.js';
import type { StoreReport } from './store-report.js';

/** Below the timeouts of clients and proxies. */
export const spaceWaitMillisecondsMax = 20_000;
/** The bytes that writes may take between two measurements of the disk. */
const creditBytes = { least: mib, most: 16 * mib };
/** Writers leave room for the copies of a pass, and as much again, but at least this, for the writes in flight. */
const marginBytesMin = 16 * mib;

export interface SpaceGateDeps {
  readonly compactor: Pick<Compactor, 'compactOne' | 'copiedBytes' | 'deadBytes'>;
  readonly reserve: Pick<DiskReserve, 'freeSpace' | 'isFull' | 'refill'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly report: StoreReport;
}

export class SpaceGate implements DiskReclaimer {
  /** Deletes the blobs of the names that were just removed, without the usual delay. Never rejects. */
  collectGarbage: () => Promise<void> = async () => {};
  #creditBytes = creditBytes.least;
  readonly #steps = new SingleFlight<boolean>();

  constructor(private readonly deps: SpaceGateDeps) {}

  /** Undefined if the write need not wait. */
  admit(bytes: number): Promise<void> | undefined {
    this.#creditBytes -= bytes;
    return this.#creditBytes < 0 || this.deps.reserve.isFull ? this.makeFree(bytes) : undefined;
  }

  async capacityBytes(): Promise<number> {
    const { compactor, reserve, clock } = this.deps;
    await resultWithin(clock, spaceWaitMillisecondsMax, this.collectGarbage());
    // In this order, a pass that ends in between cannot make the result too small.
    const { deadBytes } = compactor;
    const { freeBytes } = await reserve.freeSpace();
    return freeBytes + deadBytes - storeLimits.admissionStepBytes;
  }

  /** Never rejects. */
  async makeFree(bytes: number): Promise<void> {
    const { clock, report } = this.deps;
    const deadline = clock.monotonic() + spaceWaitMillisecondsMax;
    try {
      while (!(await this.#fits(bytes))) {
        const step = this.#steps.run(0, () => this.#freeSome());
        const hasFreed = await resultWithin(clock, Math.max(0, deadline - clock.monotonic()), step);
        if (!hasFreed) break;
      }
    } catch (err) {
      report('warn', 'freeing space for a write failed', { err });
    }
    this.#creditBytes = Math.max(this.#creditBytes, creditBytes.least);
  }

  async #fits(bytes: number): Promise<boolean> {
    const { compactor, reserve } = this.deps;
    if (reserve.isFull) await reserve.refill();
    const { freeBytes } = await reserve.freeSpace();
    const { copiedBytes } = compactor;
    const spareBytes = freeBytes - copiedBytes - Math.max(copiedBytes, marginBytesMin) - bytes;
    this.#creditBytes = Math.min(spareBytes, creditBytes.most);
    return spareBytes >= 0 && !reserve.isFull;
  }

  async #freeSome(): Promise<boolean> {
    const compact = async () => (await this.deps.compactor.compactOne('all')) !== undefined;
    const collecting = this.collectGarbage();
    return (await compact()) || collecting.then(compact);
  }
}
