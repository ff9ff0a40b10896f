// Keeps concurrent large uploads in long runs of the log, so that reading one needs few seeks, and deleting one rewrites
// little of the others. They take turns, and the rest wait by backpressure. Only as many write concurrently as keep the
// processors or the disk busy, so uploads whose links are the bottleneck soon all have a turn.

import type { Clock } from '../../base/clock.js';
import { mib } from '../../base/units.js';

/** An upload needs no turn for its first bytes. */
export const unorderedUploadBytes = 16 * mib;
/** Turns are so short that all waiting uploads get one within about this time, which no client takes for a stall. */
export const uploadRoundMilliseconds = 10_000;
/** The load is sampled at this interval, and judged after each period. */
export const loadSampleMilliseconds = 25;
const periodSamplesCount = 20;
/** Below this, the uploads are not what keeps the server busy. */
const periodBytesMin = 16 * mib;
const busyFractionMin = 0.8;

export interface UploadTurnsDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  /** The processors that the server should keep busy. */
  readonly processorsCount: number;
  /** The CPU time of the process so far. */
  cpuMilliseconds(): number;
  isDiskBusy(): boolean;
}

/** One upload's view of the turns. */
export interface UploadTurn {
  /** Call this before storing `bytes` at `offset`. Undefined if the upload need not wait. */
  take(offset: number, bytes: number): Promise<void> | undefined;
  /** An upload that never calls this loses its turn after a period without bytes. */
  end(): void;
}

export class UploadTurns {
  readonly #holders = new Map<unknown, { readonly since: number; hasWritten: boolean }>();
  readonly #waiting: { readonly upload: unknown; resolve(): void }[] = [];
  #holdersCountMax = 1;
  #periodBytes = 0;
  #isWatching = false;
  #isBusy = false;

  constructor(private readonly deps: UploadTurnsDeps) {}

  /** `upload` identifies an upload across its requests. */
  of(upload: unknown): UploadTurn {
    return {
      take: (offset, bytes) => {
        this.#periodBytes += bytes;
        return offset < unorderedUploadBytes ? undefined : this.#take(upload);
      },
      end: () => void (this.#holders.delete(upload) && this.#admit()),
    };
  }

  #take(upload: unknown): Promise<void> | undefined {
    if (!this.#isWatching) this.#watch();
    const turn = this.#holders.get(upload);
    if (turn !== undefined) {
      turn.hasWritten = true;
      const milliseconds = (uploadRoundMilliseconds * this.#holdersCountMax) / Math.max(1, this.#waiting.length);
      if (this.deps.clock.monotonic() - turn.since < milliseconds && this.#holders.size <= this.#holdersCountMax)
        return undefined;
      this.#holders.delete(upload);
    }
    const admitted = new Promise<void>((resolve) => this.#waiting.push({ upload, resolve }));
    this.#admit();
    return admitted;
  }

  #admit(): void {
    for (const { upload, resolve } of this.#waiting.splice(
      0,
      Math.max(0, this.#holdersCountMax - this.#holders.size),
    )) {
      this.#holders.set(upload, { since: this.deps.clock.monotonic(), hasWritten: true });
      resolve();
    }
  }

  /** Measures one period. */
  #watch(): void {
    const { clock, processorsCount, cpuMilliseconds, isDiskBusy } = this.deps;
    const [began, cpuBefore] = [clock.monotonic(), cpuMilliseconds()];
    let [samplesCount, busyCount] = [0, 0];
    [this.#isWatching, this.#periodBytes] = [true, 0];
    const sample = () => {
      if (isDiskBusy()) busyCount++;
      if (++samplesCount < periodSamplesCount) return void clock.after(loadSampleMilliseconds, sample);
      const cpuFraction = (cpuMilliseconds() - cpuBefore) / (processorsCount * (clock.monotonic() - began));
      this.#adjust(
        this.#periodBytes >= periodBytesMin && Math.max(cpuFraction, busyCount / samplesCount) >= busyFractionMin,
      );
    };
    clock.after(loadSampleMilliseconds, sample);
  }

  #adjust(isBusy: boolean): void {
    for (const [upload, turn] of this.#holders) {
      if (!turn.hasWritten) this.#holders.delete(upload);
      turn.hasWritten = false;
    }
    if (!isBusy && this.#waiting.length > 0) this.#holdersCountMax *= 2;
    else if (isBusy && this.#isBusy)
      this.#holdersCountMax = Math.max(1, Math.min(this.#holdersCountMax, this.#holders.size) - 1);
    this.#isBusy = isBusy;
    this.#admit();
    this.#isWatching = this.#holders.size > 0;
    if (this.#isWatching) this.#watch();
    else this.#holdersCountMax = 1;
  }
}
