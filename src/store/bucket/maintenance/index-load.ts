// Decides whether a session loads its index lazily, and then completes that load in the background.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { Random } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { StoreReport } from '../../cas/store-report.js';
import type { ObjectRow } from '../format/commit-log-rows.js';
import { entryBytes } from '../format/log-object.js';
import type { RunRow } from '../format/sorted-run.js';
import { PartitionLoader } from '../index/partition-loader.js';
import type { RunSizes } from '../index/partitions.js';
import { RunReader } from '../index/run-reader.js';
import type { CommitLog } from '../log/commit-log.js';
import type { ObjectRows } from '../log/object-rows.js';
import type { RunWriter } from './run-writer.js';

export interface IndexLoadDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly commitLog: Pick<CommitLog, 'runs'>;
  readonly rows: ObjectRows;
  readonly runWriter: Pick<RunWriter, 'discard'>;
  readonly sizes: RunSizes;
  readonly clock: Clock;
  readonly random: Random;
  readonly report: StoreReport;
  readonly signal: AbortSignal;
  readonly onSessionLost: (reason: unknown) => void;
  /** Called at the end of a lazy load, during which some `RowEvents` were not reported. */
  readonly onLoaded: () => void;
  /** Records in the session's row that it no longer needs its sorted runs. */
  readonly announce: () => Promise<unknown>;
}

export class IndexLoad {
  constructor(private readonly deps: IndexLoadDeps) {}

  /** Makes the empty catalog load lazily, unless the sorted runs cover too few of the registered objects. */
  async begin(registered: readonly ObjectRow[]): Promise<void> {
    const { objects, commitLog, rows, runWriter, sizes, signal, onSessionLost } = this.deps;
    const onDamaged = async (run: RunRow, error: unknown) => {
      await runWriter.discard(run, error);
      // The next session reads the run's log objects instead.
      if (rows.catalog.isLoading) onSessionLost(error);
    };
    const loader = new PartitionLoader(await RunReader.openAll({ objects, signal, onDamaged }, commitLog.runs), sizes);
    const uncovered = registered.filter(({ name }) => loader.findCovered(name) === undefined);
    const uncoveredCount = uncovered.reduce((sum, { contentsBytes }) => sum + contentsBytes / entryBytes, 0);
    if (uncovered.length === registered.length || uncoveredCount > sizes.deferredEntriesMax / 2) return;
    rows.catalog.beginLazyLoad(loader);
  }

  /** Resolves when all rows are loaded or the session has ended. Never rejects. */
  async complete(): Promise<void> {
    const { rows, clock, random, report, signal } = this.deps;
    const began = clock.monotonic();
    const onLoaded = () => {
      rows.endLazyLoad();
      this.deps.onLoaded();
      const seconds = Math.round((clock.monotonic() - began) / 1000);
      report('info', 'loaded the blob index', { blobs: rows.catalog.usage.blobs, seconds });
    };
    if (!rows.catalog.isLoading) return;
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        if (rows.catalog.isLoading) await rows.catalog.loadAll(onLoaded);
        await this.deps.announce();
        return;
      } catch (err) {
        if (!signal.aborted) report('warn', 'loading the blob index failed; retrying', { err });
        await sleep(clock, backoff(failures, bucketLimits.bucketRetryMilliseconds, random), signal);
      }
    }
  }
}
