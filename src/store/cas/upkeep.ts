// A store's background maintenance. Each round flushes the index, checkpoints the table if much has changed, compacts a
// segment if that is worthwhile, and restores the disk reserve. Rounds run at an interval, or early when the index
// lags. A failure is logged and retried in the next round; it costs space or time, never a blob.

import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Compactor, Effort } from './compactor.js';
import type { Catalog } from './rows/catalog.js';
import type { TableSource } from './rows/table-file.js';
import type { StoreReport } from './store-report.js';

export interface UpkeepDeps {
  readonly catalog: Catalog;
  readonly compactor: Compactor;
  readonly reserve: DiskReserve;
  /** Writes the table's checkpoint. */
  readonly save: (source: TableSource) => Promise<boolean>;
  readonly tasks: TaskRunner;
  readonly intervalMilliseconds: number;
  readonly report: StoreReport;
}

export class Upkeep {
  readonly #task: Task;
  #dueEffort: Effort | undefined;

  constructor(private readonly deps: UpkeepDeps) {
    const { tasks, catalog, intervalMilliseconds } = deps;
    this.#task = tasks.add({
      name: 'store-upkeep',
      intervalMilliseconds,
      logLevel: 'error',
      run: () => this.#runRound(),
    });
    this.#task.start();
    catalog.onLag = () => void this.#task.join();
  }

  /** Resolves when a round that begins after the call is over. With an effort, it compacts all segments that are worth it. */
  runNow(effort?: Effort): Promise<void> {
    if (effort !== undefined && this.#dueEffort !== 'all') this.#dueEffort = effort;
    return this.#task.runNow();
  }

  async #runRound(): Promise<void> {
    const { catalog, compactor, reserve, save, report } = this.deps;
    const effort = this.#dueEffort;
    this.#dueEffort = undefined;
    // Long steps poll this.
    const isStopped = () => {
      this.#task.progress();
      return this.#task.isClosed;
    };
    const failed = (error: unknown) => this.#task.fail(error);
    try {
      await catalog.keepUp(isStopped);
      // Skip the checkpoint on a full disk, so that it does not delay compaction, which frees space.
      if (catalog.shouldSave && !reserve.isFull && !isStopped()) {
        await catalog.saveMemory(save, isStopped).catch(failed);
      }
      let segment: number | undefined;
      let hasCopied = false;
      // New dead space must not prolong an effort for ever.
      const lastId = compactor.activeSegment;
      do {
        segment = await compactor.compactOne(effort, lastId);
        hasCopied ||= segment !== undefined;
        this.#task.progress();
        if (segment !== undefined) report('info', 'compacted a log segment', { segment });
        if (segment !== undefined && effort) await catalog.keepUp(isStopped);
        // The disk may have enough space by now, and then only the usual segments are worth their copies.
        if (reserve.isFull) await reserve.refill(compactor.copiedBytes);
        // Keep compacting while space is scarce, since writes may be refused until there is more.
      } while (segment !== undefined && (effort || compactor.hasEmptySegment || (await compactor.isSpaceScarce())));
      if (effort && hasCopied) await compactor.sealCopies();
    } catch (error) {
      failed(error);
    }
    // This also detects that a full disk has free space again.
    await reserve.refill(compactor.copiedBytes).catch(failed);
  }

  /** Resolves when the current round has ended. No other starts. */
  async stop(): Promise<void> {
    await Promise.all([this.deps.compactor.stop(), this.#task.close()]);
  }
}
