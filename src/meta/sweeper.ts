// Deletes compacted versions in the background, in small steps. The change rows of a compacted revision identify what
// is obsolete: the version that each change replaced and, for a delete, its tombstone. A row records the progress.
// Steps must become durable in order, or removing a tombstone could resurrect older versions of its key.

import { SingleFlight } from '../base/async/single-flight.js';
import { storeLimits } from '../base/limits/store.js';
import { rowsIn } from './read-rows.js';
import type { Row, RowChange, RowDb } from './row-db.js';
import {
  changeBounds,
  decodeChange,
  decodeSwept,
  encodeSwept,
  revisionOfChange,
  sweptKey,
  versionKey,
} from './rows.js';

export class Sweeper {
  #target = 0;
  readonly #sweeping = new SingleFlight<void>();
  #isStopped = false;

  constructor(private readonly db: RowDb) {}

  /** Deletes what is obsolete as of this revision. The compaction must be durable. */
  sweepTo(revision: number): void {
    if (revision <= this.#target || this.#isStopped) return;
    this.#target = revision;
    // The database reports a failed write itself. Sweeping resumes on the next state change or restart.
    void this.#sweeping.run('', () =>
      this.#sweep().catch(() => {
        this.#target = 0;
      }),
    );
  }

  /** Resolves when no step is in progress. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#sweeping.inFlight('');
  }

  async #sweep(): Promise<void> {
    const [row] = await this.db.getMany([sweptKey]);
    let swept = row === undefined ? 0 : decodeSwept(row);
    while (swept < this.#target && !this.#isStopped) swept = await this.#step(swept, this.#target);
  }

  /** Returns the revision up to which everything has been swept. */
  async #step(swept: number, target: number): Promise<number> {
    const rows: Row[] = [];
    for await (const batch of rowsIn(this.db, changeBounds(swept + 1, target + 1), false)) {
      rows.push(...batch);
      if (rows.length >= storeLimits.indexStepRowsMax) break;
    }
    const isLast = rows.length < storeLimits.indexStepRowsMax;
    // The last revision of the step may have more changes.
    const reached = isLast ? target : revisionOfChange(rows.at(-1)![0]) - 1;
    const doomed = rows.flatMap(obsoleteRows).map((key): RowChange => ({ key, value: undefined }));
    await this.db.write([...doomed, { key: sweptKey, value: encodeSwept(reached) }]);
    return reached;
  }
}

/** The keys of the rows that become obsolete when this change is compacted, including the change row itself. */
function obsoleteRows([rowKey, row]: Row): Uint8Array[] {
  const { key, previous, deleted } = decodeChange(rowKey, row);
  const doomed = [rowKey];
  if (previous > 0) doomed.push(versionKey(key, previous));
  if (deleted) doomed.push(versionKey(key, revisionOfChange(rowKey)));
  return doomed;
}
