// Decides when a catalog's rows in memory are worth saving, and presents them for saving while they keep changing.

import { hashOfKey } from '../../../base/digest.js';
import { mib } from '../../../base/units.js';
import type { LogPosition } from '../../../lib/log/record.js';
import { blobRecordBytes } from './blob-records.js';
import type { BlobRow } from './blob-table.js';
import type { IndexEntry } from './index-db.js';
import type { MemoryRows } from './memory-rows.js';
import type { SegmentUsage } from './segment-usage.js';
import type { TableSource } from './table-file.js';

/**
 * The in-memory blob table is checkpointed when its changes exceed both `tableSaveChangesMin` and one per
 * `tableSaveRowsPerChange` rows, or when the log has grown by more than both `tableSaveLogBytesMin` and
 * `tableSaveLogBytesPerByte` times the table's size.
 */
const tableSaveRowsPerChange = 4;
const tableSaveLogBytesMin = 256 * mib;
const tableSaveLogBytesPerByte = 8;

/** Writes a checkpoint, and returns whether it completed. */
export type SaveTable = (source: TableSource) => Promise<boolean>;

export interface CatalogCheckpointsDeps {
  readonly memory: MemoryRows;
  readonly usage: Pick<SegmentUsage, 'rows'>;
  /** A live view of the rows that deletes in flight hide, by `hashKey`. */
  readonly hidden: ReadonlyMap<string, BlobRow>;
  /** The minimum number of changes between checkpoints. */
  readonly saveChangesMin: number;
  logEnd(): LogPosition;
  flush(): Promise<void>;
}

export class CatalogCheckpoints {
  /** During a checkpoint: the rows that were hidden at any time since it began. */
  #hiddenInSave: Map<string, BlobRow> | undefined;
  /** The work that a replay from the last checkpoint would have to do. */
  #unsaved = { changes: 0, logBytes: 0 };

  constructor(private readonly deps: CatalogCheckpointsDeps) {}

  /** `row` is undefined for a tombstone. */
  recordChange(row: BlobRow | undefined): void {
    this.#unsaved.changes++;
    if (row !== undefined) this.#unsaved.logBytes += blobRecordBytes(row);
  }

  recordHidden(key: string, row: BlobRow): void {
    this.#hiddenInSave?.set(key, row);
  }

  get isDue(): boolean {
    const { changes, logBytes } = this.#unsaved;
    const changesMax = this.deps.usage.rows / tableSaveRowsPerChange;
    const logBytesMax = this.deps.memory.byteLength * tableSaveLogBytesPerByte;
    return (
      changes > Math.max(this.deps.saveChangesMin, changesMax) || logBytes > Math.max(tableSaveLogBytesMin, logBytesMax)
    );
  }

  /**
   * Checkpoints the rows in memory through `save`. Other calls may run concurrently, but not another checkpoint.
   * Returns the result of `save`: whether it completed.
   */
  async save(save: SaveTable, isStopped: () => boolean): Promise<boolean> {
    const { table, filter, isComplete } = this.deps.memory;
    const unsaved = this.#unsaved;
    this.#unsaved = { changes: 0, logBytes: 0 };
    const hidden = new Map(this.deps.hidden);
    this.#hiddenInSave = hidden;
    let saved = false;
    try {
      saved = await save({
        table,
        filter,
        isComplete,
        position: this.deps.logEnd(),
        closing: () => ({ indexedTo: this.deps.logEnd(), hidden: Array.from(hidden, toEntry) }),
        indexed: () => this.deps.flush(),
        isStopped: () => isStopped() || this.deps.memory.isComplete !== isComplete,
      });
    } finally {
      this.#hiddenInSave = undefined;
      if (!saved) {
        this.#unsaved.changes += unsaved.changes;
        this.#unsaved.logBytes += unsaved.logBytes;
      }
    }
    return saved;
  }
}

function toEntry([key, row]: readonly [string, BlobRow]): IndexEntry {
  return { hash: hashOfKey(key), row };
}
