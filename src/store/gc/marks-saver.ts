// The upkeep of the GC marks: drops those of deleted roots and saves the rest, soon after they were computed and then
// periodically. It also saves them at shutdown. It never starts the marking itself.

import type { BackgroundTime } from '../../base/async/background-time.js';
import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Reachability } from './reachability.js';
import { Throttle } from './throttle.js';

export interface MarksSaverDeps {
  readonly reachability: Pick<Reachability, 'marksCount' | 'staleGroups' | 'refresh' | 'save'>;
  /** Runs work while no reachability query does. */
  runExclusive(work: () => Promise<void>): Promise<void>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly background: BackgroundTime;
  onFailed(error: unknown): void;
}

export class MarksSaver {
  #cancel = () => {};
  #running: Promise<void> | undefined;
  #isClosed = false;
  /** Aborted when a shutdown has waited long enough for the metadata, whose quorum may have stopped first. */
  readonly #deadline = new AbortController();

  constructor(private readonly deps: MarksSaverDeps) {}

  start(): void {
    this.#schedule(limits.marksCheckMilliseconds);
  }

  /** Never rejects: without saved marks, the next start only takes longer. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel();
    const cancel = this.deps.clock.after(limits.marksStampMilliseconds, () => this.#deadline.abort());
    await this.#running;
    await this.#save().catch(this.deps.onFailed);
    cancel();
  }

  #schedule(milliseconds: number): void {
    if (this.#isClosed) return;
    this.#cancel = this.deps.clock.after(milliseconds, () => {
      if (!this.#isWorthSaving) return this.#schedule(limits.marksCheckMilliseconds);
      this.#running = this.#refreshAndSave()
        .catch(this.deps.onFailed)
        .then(() => this.#schedule(limits.marksSaveMilliseconds));
    });
  }

  get #isWorthSaving(): boolean {
    return this.deps.reachability.marksCount >= limits.savedMarksCountMin;
  }

  async #refreshAndSave(): Promise<void> {
    const { reachability, runExclusive, clock, background } = this.deps;
    const throttle = new Throttle(clock, background);
    for (const groups of reachability.staleGroups()) {
      if (this.#isClosed || !this.#isWorthSaving) return;
      await runExclusive(() => reachability.refresh(groups));
      await throttle.pause(limits.backgroundPauseMillisecondsMax);
    }
    await this.#save();
  }

  async #save(): Promise<void> {
    const { reachability, runExclusive } = this.deps;
    if (this.#isWorthSaving) await runExclusive(() => reachability.save(this.#deadline.signal));
  }
}
