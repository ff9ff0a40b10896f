// Samples a server's totals, and keeps the samples of the last day. The history is disposable: no failure to take, load
// or save it reaches the server. Reads may run concurrently with sampling, and change nothing.

import { resultWithin } from '../../base/async/result-within.js';
import type { StoreUsage } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type Activity, activityBetween, downsample, type Sample, sumOf } from '../../base/history.js';
import { limits } from '../../base/limits.js';

export interface HistoryStorage {
  load(): Promise<readonly Sample[]>;
  /** Calls do not overlap. */
  save(samples: readonly Sample[]): Promise<void>;
}

export interface HistoryRecorderDeps {
  readonly clock: Clock;
  readonly storage: HistoryStorage;
  /** The totals of all threads since the server started. */
  activity(): Promise<Activity>;
  /** Undefined while unknown. */
  usage(): Promise<StoreUsage | undefined>;
  onFailed(error: unknown): void;
}

interface Reading {
  readonly time: number;
  readonly monotonic: number;
  readonly totals: Activity;
  readonly usage?: StoreUsage | undefined;
}

const minute = 60_000;

export class HistoryRecorder {
  #samples: readonly Sample[];
  #last: Reading;
  /** In monotonic time. */
  #savedAt: number;
  #saving: Promise<void> | undefined;
  #cancel = () => {};
  #isClosed = false;

  private constructor(
    private readonly deps: HistoryRecorderDeps,
    samples: readonly Sample[],
  ) {
    this.#samples = samples;
    this.#last = { time: deps.clock.now(), monotonic: deps.clock.monotonic(), totals: sumOf([]) };
    this.#savedAt = this.#last.monotonic;
  }

  static async open(deps: HistoryRecorderDeps): Promise<HistoryRecorder> {
    const recorder = new HistoryRecorder(deps, (await deps.storage.load().catch(deps.onFailed)) ?? []);
    recorder.#schedule();
    return recorder;
  }

  /** Returns the samples of the last minutes, up to now. */
  async read(minutes: number): Promise<Sample[]> {
    const reading = await this.#takeReading();
    const samples = this.#samplesUntil(reading).filter(({ end }) => end > reading.time - minutes * minute);
    // The unfinished interval joins the previous one, because a rate over a few milliseconds would be a spike.
    samples.push(...downsample(samples.splice(-2), Number.POSITIVE_INFINITY));
    const span = Math.min(reading.time - samples[0]!.start, minutes * minute);
    const samplesPerStep = Math.ceil(span / limits.historyStepsCount / limits.historySampleMilliseconds);
    return downsample(samples, Math.max(1, samplesPerStep) * limits.historySampleMilliseconds);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel();
    await resultWithin(this.deps.clock, limits.historyWaitMillisecondsMax, this.#record());
    await this.#saving;
    await this.#save();
  }

  #schedule(): void {
    this.#cancel = this.deps.clock.after(limits.historySampleMilliseconds, () => void this.#tick());
  }

  async #tick(): Promise<void> {
    await this.#record();
    if (this.#isClosed) return;
    if (this.deps.clock.monotonic() - this.#savedAt >= limits.historySaveMilliseconds) void this.#save();
    this.#schedule();
  }

  /** Never rejects. After a failure, the next sample covers this interval too. */
  async #record(): Promise<void> {
    const reading = await this.#takeReading().catch(this.deps.onFailed);
    if (reading === undefined) return;
    const kept = this.#samplesUntil(reading).filter(
      ({ end }) => end > reading.time - limits.historyMinutesMax * minute,
    );
    const fineAt = kept.findIndex(({ end }) => end > reading.time - limits.historyFineMilliseconds);
    const coarse = downsample(kept.slice(0, fineAt), limits.historyCoarseStepMilliseconds);
    this.#samples = [...coarse, ...kept.slice(fineAt)].slice(-limits.historySamplesCountMax);
    this.#last = reading;
  }

  async #takeReading(): Promise<Reading> {
    const { clock } = this.deps;
    const usage = await this.deps.usage();
    const totals = await this.deps.activity();
    return { time: clock.now(), monotonic: clock.monotonic(), totals, usage };
  }

  /** A clock that jumps forward leaves a gap. One that jumps back costs the samples that would overlap. */
  #samplesUntil({ time: end, monotonic, totals, usage }: Reading): Sample[] {
    const last = this.#last;
    const measuredStart = end - Math.round(monotonic - last.monotonic);
    const hasJumped = end < last.time || Math.abs(measuredStart - last.time) > limits.historyClockJumpMilliseconds;
    const start = hasJumped ? measuredStart : last.time;
    const earlier = this.#samples.filter((sample) => sample.end <= start);
    return [...earlier, { start, end, ...activityBetween(last.totals, totals), usage }];
  }

  #save(): Promise<void> {
    this.#savedAt = this.deps.clock.monotonic();
    this.#saving ??= this.deps.storage
      .save(this.#samples)
      .catch(this.deps.onFailed)
      .finally(() => {
        this.#saving = undefined;
      });
    return this.#saving;
  }
}
