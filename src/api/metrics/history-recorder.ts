// Samples a server's totals, and keeps the samples of the last day. The history is disposable: no failure to take, load
// or save it affects a request. Reads may run concurrently with sampling, and change nothing.

import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { healthLimits } from '../../base/limits/health.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { type Activity, activityBetween, downsample, type Sample, sumOf } from '../../base/monitoring/history.js';
import type { StoreUsage } from '../../base/store/blob-store.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';

/** Samples older than the first are merged into steps of the second. */
const historyFineMilliseconds = 60 * 60_000;
const historyCoarseStepMilliseconds = 5 * 60_000;
/** A day takes about 640 samples, and one more for each restart. */
export const historySamplesCountMax = 1000;
/** A response has about this many samples, and one more for each gap. */
export const historyStepsCount = 144;
/** A crash loses at most this much. */
const historySaveMilliseconds = 5 * 60_000;
/** A larger difference between the wall clock's and the monotonic clock's interval is a jump or a suspension. */
const historyClockJumpMilliseconds = 2000;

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
  readonly tasks: TaskRunner;
}

interface Reading {
  readonly time: number;
  readonly monotonic: number;
  readonly totals: Activity;
  readonly usage?: StoreUsage | undefined;
}

const minute = 60_000;

export class HistoryRecorder {
  #samples: readonly Sample[] = [];
  #last: Reading;
  readonly #sampling: Task;
  /** A task of its own, so that a slow disk leaves no gap in the samples. */
  readonly #saving: Task;

  private constructor(private readonly deps: HistoryRecorderDeps) {
    const { clock, tasks } = deps;
    this.#last = { time: clock.now(), monotonic: clock.monotonic(), totals: sumOf([]) };
    this.#sampling = tasks.add({
      name: 'history-sample',
      intervalMilliseconds: protocolLimits.historySampleMilliseconds,
      run: () => this.#record(),
    });
    this.#saving = tasks.add({
      name: 'history-save',
      intervalMilliseconds: historySaveMilliseconds,
      run: () => this.#save(),
    });
  }

  static async open(deps: HistoryRecorderDeps): Promise<HistoryRecorder> {
    const recorder = new HistoryRecorder(deps);
    recorder.#samples = (await deps.storage.load().catch((error: unknown) => recorder.#saving.warn(error))) ?? [];
    recorder.#sampling.start();
    recorder.#saving.start();
    return recorder;
  }

  /** Returns the samples of the last minutes, up to now. */
  async read(minutes: number): Promise<Sample[]> {
    const reading = await this.#takeReading();
    const samples = this.#samplesUntil(reading).filter(({ end }) => end > reading.time - minutes * minute);
    // The unfinished interval joins the previous one, because a rate over a few milliseconds would be a spike.
    samples.push(...downsample(samples.splice(-2), Number.POSITIVE_INFINITY));
    const span = Math.min(reading.time - samples[0]!.start, minutes * minute);
    const samplesPerStep = Math.ceil(span / historyStepsCount / protocolLimits.historySampleMilliseconds);
    return downsample(samples, Math.max(1, samplesPerStep) * protocolLimits.historySampleMilliseconds);
  }

  async close(): Promise<void> {
    const warn = (error: unknown) => this.#saving.warn(error);
    const recording = this.#sampling.close().then(() => this.#record());
    await resultWithin(this.deps.clock, healthLimits.historyWaitMillisecondsMax, recording.catch(warn));
    await this.#saving.close();
    await this.#save().catch(warn);
  }

  /** After a failure, the next sample covers this interval too. */
  async #record(): Promise<void> {
    const reading = await this.#takeReading();
    const kept = this.#samplesUntil(reading).filter(
      ({ end }) => end > reading.time - protocolLimits.historyMinutesMax * minute,
    );
    const fineAt = kept.findIndex(({ end }) => end > reading.time - historyFineMilliseconds);
    const coarse = downsample(kept.slice(0, fineAt), historyCoarseStepMilliseconds);
    this.#samples = [...coarse, ...kept.slice(fineAt)].slice(-historySamplesCountMax);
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
    const hasJumped = end < last.time || Math.abs(measuredStart - last.time) > historyClockJumpMilliseconds;
    const start = hasJumped ? measuredStart : last.time;
    const earlier = this.#samples.filter((sample) => sample.end <= start);
    return [...earlier, { start, end, ...activityBetween(last.totals, totals), usage }];
  }

  async #save(): Promise<void> {
    await this.deps.storage.save(this.#samples);
  }
}
