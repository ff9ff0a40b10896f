// A store's background maintenance. Each round flushes the index, checkpoints the table if much has changed, compacts a
// segment if that is worthwhile, and restores the disk reserve. Rounds run at an interval, or early when the index
// lags. A failure is logged and retried in the next round; it costs space or time, never a blob.

import type { Clock } from '../../base/clock.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Compactor } from './compactor.js';
import type { Catalog } from './rows/catalog.js';
import type { TableSource } from './rows/table-file.js';
import type { StoreReport } from './store-report.js';

export interface UpkeepDeps {
  readonly catalog: Catalog;
  readonly compactor: Compactor;
  readonly reserve: DiskReserve;
  /** Writes the table's checkpoint. */
  readonly save: (source: TableSource) => Promise<boolean>;
  readonly clock: Clock;
  readonly intervalMilliseconds: number;
  readonly report: StoreReport;
}

export class Upkeep {
  #cancel: () => void = () => {};
  #round: Promise<void> = Promise.resolve();
  #isWaiting = false;
  #stopped = false;
  #isThoroughDue = false;

  constructor(private readonly deps: UpkeepDeps) {
    deps.catalog.onLag = () => this.#hurry();
    this.#schedule();
  }

  #schedule(): void {
    this.#isWaiting = !this.#stopped;
    if (this.#isWaiting) this.#cancel = this.deps.clock.after(this.deps.intervalMilliseconds, () => this.#begin());
  }

  #begin(): void {
    this.#isWaiting = false;
    this.#round = this.#runRound().finally(() => this.#schedule());
  }

  /** Resolves when a round that begins after the call is over. A thorough round compacts all segments that are worth it. */
  async runNow(isThorough = false): Promise<void> {
    while (!this.#isWaiting && !this.#stopped) await this.#round;
    this.#isThoroughDue = isThorough;
    this.#hurry();
    await this.#round;
  }

  #hurry(): void {
    if (!this.#isWaiting) return;
    this.#cancel();
    this.#begin();
  }

  async #runRound(): Promise<void> {
    const { catalog, compactor, reserve, save, report } = this.deps;
    const isThorough = this.#isThoroughDue;
    this.#isThoroughDue = false;
    const isStopped = () => this.#stopped;
    const failed = (err: unknown) => report('error', 'store maintenance failed', { err });
    try {
      await catalog.keepUp(isStopped);
      // Skip the checkpoint on a full disk, so that it does not delay compaction, which frees space.
      if (catalog.shouldSave && !reserve.isFull && !this.#stopped) {
        await catalog.saveMemory(save, isStopped).catch(failed);
      }
      let segment: number | undefined;
      do {
        segment = await compactor.compactOne(isThorough);
        if (segment !== undefined) report('info', 'compacted a log segment', { segment });
        // Keep compacting while space is scarce, since writes may be refused until there is more.
      } while (segment !== undefined && (isThorough || (await compactor.isSpaceScarce())));
    } catch (error) {
      failed(error);
    }
    // This also detects that a full disk has free space again.
    await reserve.refill(compactor.copiedBytes).catch(failed);
  }

  /** Resolves when the current round has ended. No other starts. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#isWaiting = false;
    this.#cancel();
    this.deps.compactor.stop();
    await this.#round;
  }
}
