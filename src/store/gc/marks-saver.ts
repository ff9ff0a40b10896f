// The upkeep of the GC marks: drops those of deleted roots and saves the rest, soon after they were computed and then
// periodically. It also saves them at shutdown. It never starts the marking itself.

import type { Clock } from '../../base/clock.js';
import { taskLimits } from '../../base/limits/task.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import type { Reachability } from './reachability.js';

/** Fewer GC marks than this are computed quickly, and are not saved. */
export const savedMarksCountMin = 10_000;
/** How often a server checks whether it has marks to save, and the interval once it has tried to. */
export const marksCheckMilliseconds = 60_000;
const marksSaveMilliseconds = 3_600_000;
/** How long a shutdown waits for the metadata to store the stamp of the marks. */
export const marksStampMilliseconds = 10_000;

export interface MarksSaverDeps {
  readonly reachability: Pick<Reachability, 'marksCount' | 'staleGroups' | 'refresh' | 'save'>;
  /** Runs work while no reachability query does. */
  runExclusive(work: () => Promise<void>): Promise<void>;
  readonly clock: Pick<Clock, 'after'>;
  readonly tasks: TaskRunner;
}

export class MarksSaver {
  readonly #task: Task;
  /** Aborted when a shutdown has waited long enough for the metadata, whose quorum may have stopped first. */
  readonly #deadline = new AbortController();

  constructor(private readonly deps: MarksSaverDeps) {
    this.#task = deps.tasks.add({
      name: 'gc-marks',
      intervalMilliseconds: () => (this.#isWorthSaving ? marksSaveMilliseconds : marksCheckMilliseconds),
      retryMilliseconds: taskLimits.taskSlowRetryMilliseconds,
      retryMillisecondsMax: taskLimits.taskRetryMillisecondsMax,
      isDue: () => this.#isWorthSaving,
      run: () => this.#refreshAndSave(),
    });
  }

  start(): void {
    this.#task.wake(marksCheckMilliseconds);
  }

  /** Never rejects: without saved marks, the next start only takes longer. */
  async close(): Promise<void> {
    const cancel = this.deps.clock.after(marksStampMilliseconds, () => this.#deadline.abort());
    await this.#task.close();
    await this.#save().catch((error: unknown) => this.#task.warn(error));
    cancel();
  }

  get #isWorthSaving(): boolean {
    return this.deps.reachability.marksCount >= savedMarksCountMin;
  }

  async #refreshAndSave(): Promise<void> {
    const { reachability } = this.deps;
    const pause = this.#task.pacer('idle');
    for (const groups of reachability.staleGroups()) {
      if (!this.#isWorthSaving) return;
      await this.#runExclusive(() => reachability.refresh(groups));
      await pause();
    }
    await this.#save();
  }

  async #save(): Promise<void> {
    if (this.#isWorthSaving) await this.#runExclusive(() => this.deps.reachability.save(this.#deadline.signal));
  }

  /** The collector may hold the lock for a long mark phase. */
  #runExclusive(work: () => Promise<void>): Promise<void> {
    const locked = Promise.withResolvers<void>();
    void this.#task.waitFor(locked.promise);
    const running = this.deps.runExclusive(() => {
      locked.resolve();
      return work();
    });
    return running.finally(locked.resolve);
  }
}
