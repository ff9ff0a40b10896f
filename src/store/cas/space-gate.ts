// Backpressure on a disk that is filling up. A write that would take the room that compaction needs waits while garbage
// collection and compaction free space. The gate refuses nothing: once they have nothing left to free, or after a time
// limit, the write proceeds, and fails only if the disk is really full.

import { resultWithin } from '../../base/async/result-within.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import { type Clock, sleep } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { storeLimits } from '../../base/limits/store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import { mib } from '../../base/units.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Compactor } from './compactor.js';
import type { StoreReport } from './store-report.js';

/** Below the timeouts of clients and proxies. */
const spaceWaitMillisecondsMax = 20_000;
/** The bytes that writes may take between two measurements of the disk. */
const creditBytes = { least: mib, most: 16 * mib };
/** Writers leave room for the copies of a pass, and as much again, within these bounds, for the writes in flight. */
const marginBytes = { least: 16 * mib, most: 64 * mib };
const garbagePollMilliseconds = 100;
/** How long a shortage waits for the collectors of other nodes, which this one cannot hasten. */
export const peerGarbageMilliseconds = 4000;

export interface GarbageSource {
  /** See `Collector.hasten`. */
  hasten(): boolean;
  hasPeers(): boolean;
  /** The most that `dropSpared` can free. */
  sparedBytes(): Promise<number>;
  /** Turns about this much of the deleted files in their grace period into garbage. Returns false if there are none. */
  dropSpared(bytes: number): Promise<boolean>;
}

export interface SpaceGateDeps {
  readonly compactor: Pick<Compactor, 'compactOne' | 'copiedBytes' | 'deadBytes' | 'expectGarbageBeside'>;
  readonly reserve: Pick<DiskReserve, 'freeSpace' | 'isFull' | 'refill'>;
  readonly clock: Clock;
  readonly report: StoreReport;
}

export class SpaceGate implements DiskReclaimer {
  #garbage: GarbageSource | undefined;
  /** When this shortage first found nothing to compact. */
  #shortSince: number | undefined;
  #freeBytes = 0;
  #isClosed = false;
  #creditBytes = creditBytes.least;
  readonly #steps = new SingleFlight<boolean>();

  constructor(private readonly deps: SpaceGateDeps) {}

  /** As last measured. */
  get freeBytes(): number {
    return this.#freeBytes;
  }

  attach(garbage: GarbageSource): void {
    this.#garbage = garbage;
  }

  /** Admits the waiting writes after the current step. */
  close(): void {
    this.#isClosed = true;
  }

  /** Undefined if the write need not wait. */
  admit(bytes: number): Promise<void> | undefined {
    this.#creditBytes -= bytes;
    return this.#creditBytes < 0 || this.deps.reserve.isFull ? this.makeFree(bytes) : undefined;
  }

  /** Call this when the disk has refused a write, as after another program has filled it. The next write then measures it. */
  forgetFreeSpace(): void {
    this.#creditBytes = 0;
  }

  /** See `Compactor.expectGarbageBeside`. */
  expectGarbageBeside(blobs: readonly BlobHash[]): Promise<void> {
    return this.deps.compactor.expectGarbageBeside(blobs);
  }

  /** Whether the bytes fit now, or once the garbage is gone. Only the second case waits. */
  async canHold(bytes: number): Promise<boolean> {
    const { reserve } = this.deps;
    if (reserve.isFull) await reserve.refill();
    return (
      (!reserve.isFull && bytes <= (await reserve.freeSpace()).freeBytes) || bytes <= (await this.#reclaimableBytes())
    );
  }

  async capacityBytes(): Promise<number> {
    return (await this.#reclaimableBytes()) + ((await this.#garbage?.sparedBytes()) ?? 0);
  }

  async #reclaimableBytes(): Promise<number> {
    const { compactor, reserve, clock } = this.deps;
    const deadline = clock.monotonic() + spaceWaitMillisecondsMax;
    while (!this.#isClosed && clock.monotonic() < deadline && this.#garbage?.hasten())
      await sleep(clock, garbagePollMilliseconds);
    // In this order, a pass that ends in between cannot make the result too small.
    const { deadBytes } = compactor;
    const { freeBytes } = await reserve.freeSpace();
    const owedBytes = reserve.isFull ? storeLimits.reserveBytes + compactor.copiedBytes : 0;
    return freeBytes + deadBytes - owedBytes - storeLimits.admissionStepBytes;
  }

  /** Never rejects. */
  async makeFree(bytes: number): Promise<void> {
    const { clock, report } = this.deps;
    const deadline = clock.monotonic() + spaceWaitMillisecondsMax;
    try {
      while (!this.#isClosed && !(await this.#fits(bytes))) {
        const step = this.#steps.run(0, () => this.#freeSome());
        const mayFreeMore = await resultWithin(clock, Math.max(0, deadline - clock.monotonic()), step);
        if (!mayFreeMore || clock.monotonic() >= deadline) break;
      }
    } catch (err) {
      report('warn', 'freeing space for a write failed', { err });
    }
    // On a disk with next to no space, even a small write must look for dead space first.
    if (this.#freeBytes - bytes > marginBytes.least) this.#creditBytes = Math.max(this.#creditBytes, creditBytes.least);
  }

  async #fits(bytes: number): Promise<boolean> {
    const { compactor, reserve } = this.deps;
    if (reserve.isFull) await reserve.refill();
    const { freeBytes } = await reserve.freeSpace();
    this.#freeBytes = freeBytes;
    const { copiedBytes } = compactor;
    const spareBytes =
      freeBytes - copiedBytes - Math.min(Math.max(copiedBytes, marginBytes.least), marginBytes.most) - bytes;
    this.#creditBytes = Math.min(spareBytes, creditBytes.most);
    if (spareBytes >= 0 && !reserve.isFull) this.#shortSince = undefined;
    return spareBytes >= 0 && !reserve.isFull;
  }

  /** Returns false if waiting is pointless. */
  async #freeSome(): Promise<boolean> {
    const { compactor, clock } = this.deps;
    const hasGarbage = this.#garbage?.hasten();
    if ((await compactor.compactOne('all')) !== undefined) return true;
    this.#shortSince ??= clock.monotonic();
    const awaitsPeers = this.#garbage?.hasPeers() && clock.monotonic() - this.#shortSince < peerGarbageMilliseconds;
    if (!hasGarbage && !awaitsPeers) return (await this.#garbage?.dropSpared(marginBytes.most)) ?? false;
    await sleep(clock, garbagePollMilliseconds);
    return true;
  }
}
