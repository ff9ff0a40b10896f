// The state machine of the metadata, over the rows of an ordered database: it applies entries in order and returns
// their answers. It does not know how the entries got their order, so one node and a group of nodes share it:
// LevelKv makes the order itself, a Raft host takes it from its log. What was answered is durable. One `apply` may
// run at a time; reads and watches may run beside it, and see a state that was reached, never part of a transaction.
//
// After a crash the state is that of an entry that had been applied, at least the last one that was answered with a change.
// `appliedIndex` says which; the entries after it must be applied again. After a failed write the state is as before.

import { Listeners } from '../base/async/listeners.js';
import { assert, CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { EntryApplier, type KvEntry, type KvOutcome } from './apply-entries.js';
import { compareKeys, type KeySpan } from './keys.js';
import type { KeyRange, KeyValue, RangeOptions, RangePage, ReadOptions } from './kv.js';
import { type Changes, readChanges } from './read-changes.js';
import { countKeys, countKeysAt, readKey, readKeyAt, readPage, readPageAt } from './read-rows.js';
import type { RowChange, RowDb, RowReader } from './row-db.js';
import {
  decodeState,
  encodeState,
  formatKey,
  formatValue,
  headBounds,
  isHeadKey,
  type StateRow,
  stateKey,
} from './rows.js';
import { Sweeper } from './sweeper.js';

/** The state before the first transaction; as in etcd, it has revision 1. */
const firstState: StateRow = { revision: 1, compacted: 0, appliedIndex: 0 };

export class KvState {
  readonly #db: RowDb;
  readonly #sweeper: Sweeper;
  readonly #listeners = new Listeners();
  #state: StateRow;
  /** The first revision of the last write that changed anything, and the keys of the heads that it changed. */
  #lastWrite: { readonly from: number; readonly headKeys: readonly Uint8Array[] } | undefined;
  #durableIndex: number;
  #isApplying = false;
  #isClosed = false;

  private constructor(db: RowDb, state: StateRow) {
    this.#db = db;
    this.#state = state;
    this.#durableIndex = state.appliedIndex;
    this.#sweeper = new Sweeper(db);
  }

  /** Takes over the database, and closes it on failure. Throws `corrupt` if it holds something else. */
  static async open(db: RowDb): Promise<KvState> {
    try {
      await checkFormat(db);
      const opened = new KvState(db, await readState(db));
      opened.#sweeper.sweepTo(opened.compacted);
      return opened;
    } catch (error) {
      await db.close();
      throw error;
    }
  }

  get revision(): number {
    return this.#state.revision;
  }

  /** Revisions before this one cannot be read, and changes up to it are forgotten. */
  get compacted(): number {
    return this.#state.compacted;
  }

  /** Index of the last entry that was applied. */
  get appliedIndex(): number {
    return this.#state.appliedIndex;
  }

  /** Index of the last entry that the disk knows to have been applied; later entries have changed nothing. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /**
   * Resolves with one outcome for each entry, in order, when their changes are durable. After a failed write there are
   * outcomes only for the entries before it; the others have changed nothing, and may be applied again. Rejects if that is
   * true of all entries. `rowsAt` returns rows that are written in the same step as the state after the entry of that index.
   * `known` gets the outcomes earlier, as soon as they are certain, for callers whose entries are already safe elsewhere.
   */
  async apply(
    entries: readonly KvEntry[],
    rowsAt: (appliedIndex: number) => readonly RowChange[] = () => [],
    known: (outcomes: readonly KvOutcome[]) => void = () => {},
  ): Promise<KvOutcome[]> {
    this.refuseWhenClosed();
    assert(!this.#isApplying, 'entries are applied one call after the other');
    this.#isApplying = true;
    try {
      const commit = (rows: readonly RowChange[], state: StateRow) =>
        this.#commit(rows, state, rowsAt(state.appliedIndex));
      return await new EntryApplier(this.#db, this.#state, commit).apply(entries, known);
    } finally {
      this.#isApplying = false;
    }
  }

  async get(key: Uint8Array, { revision }: ReadOptions): Promise<KeyValue | undefined> {
    this.refuseWhenClosed();
    if (revision === undefined) return readKey(this.#db, key);
    return this.#at(revision, (reader) => readKeyAt(reader, key, revision));
  }

  async range(range: KeyRange, { revision, ...options }: RangeOptions): Promise<RangePage> {
    this.refuseWhenClosed();
    if (revision !== undefined) {
      return { ...(await this.#at(revision, (reader) => readPageAt(reader, range, revision, options))), revision };
    }
    return this.#withSnapshot(async (reader) => {
      // The snapshot may be newer than `this.revision`.
      const state = await readState(reader);
      return { ...(await readPage(reader, range, options)), revision: state.revision };
    });
  }

  async count(range: KeyRange, { revision }: ReadOptions): Promise<number> {
    this.refuseWhenClosed();
    if (revision === undefined) return countKeys(this.#db, range);
    return this.#at(revision, (reader) => countKeysAt(reader, range, revision));
  }

  /** Changes of the keys from this revision on, all or the first of them. Throws `out_of_range` if they are forgotten. */
  async changes(from: number, span: KeySpan): Promise<Changes> {
    this.refuseForgotten(from);
    if (this.#isUnchanged(from, span)) return { batches: [], through: this.revision };
    return readChanges(this.#db, from, this.revision, span).catch((error) => {
      // The values may have been compacted and swept away while the changes were read.
      this.refuseForgotten(from);
      throw error;
    });
  }

  /** Whether it is known without a read that nothing there has changed from this revision on. Most watches wait for few keys. */
  #isUnchanged(from: number, span: KeySpan): boolean {
    if (this.#lastWrite === undefined || from < this.#lastWrite.from) return false;
    const { gte, lt } = headBounds(span);
    return !this.#lastWrite.headKeys.some((key) => compareKeys(key, gte) >= 0 && compareKeys(key, lt) < 0);
  }

  refuseForgotten(revision: number): void {
    if (revision <= this.compacted) throw compactedError(revision);
  }

  refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the metadata is closed');
  }

  /** Calls back after every change of the state, and when it is closed. Returns a function that stops that. */
  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#notify();
    await this.#sweeper.stop();
    await this.#db.close();
  }

  async #commit(rows: readonly RowChange[], state: StateRow, more: readonly RowChange[]): Promise<void> {
    const { revision, compacted } = this.#state;
    const isChanged = state.revision !== revision || state.compacted !== compacted;
    const isFar = state.appliedIndex - this.#durableIndex >= limits.kvUnwrittenEntriesMax;
    // Entries that changed nothing change nothing if they are applied again, so most of them cost no write.
    if (isChanged || isFar) {
      await this.#db.write([...rows, ...more, { key: stateKey, value: encodeState(state) }]);
      this.#durableIndex = state.appliedIndex;
    }
    if (state.revision !== revision) {
      this.#lastWrite = { from: revision + 1, headKeys: rows.map(({ key }) => key).filter(isHeadKey) };
    }
    this.#state = state;
    this.#notify();
    this.#sweeper.sweepTo(state.compacted);
  }

  #notify(): void {
    this.#listeners.emit();
  }

  /** Reads an earlier revision. If it is not compacted once the snapshot is taken, the snapshot contains all of it. */
  async #at<T>(revision: number, read: (reader: RowReader) => Promise<T>): Promise<T> {
    if (revision > this.revision) throw new CairnError('out_of_range', `revision ${revision} is still to come`);
    return this.#withSnapshot((reader) => {
      if (revision < this.compacted) throw compactedError(revision);
      return read(reader);
    });
  }

  async #withSnapshot<T>(read: (reader: RowReader) => Promise<T>): Promise<T> {
    const snapshot = await this.#db.snapshot();
    try {
      return await read(snapshot);
    } finally {
      await snapshot.close();
    }
  }
}

function compactedError(revision: number): CairnError {
  return new CairnError('out_of_range', `revision ${revision} has been compacted`);
}

async function readState(reader: RowReader): Promise<StateRow> {
  const [row] = await reader.getMany([stateKey]);
  return row === undefined ? firstState : decodeState(row);
}

async function checkFormat(db: RowDb): Promise<void> {
  const [format] = await db.getMany([formatKey]);
  if (format !== undefined) {
    if (Buffer.compare(format, formatValue) !== 0) throw new CairnError('corrupt', 'the metadata is of another format');
    return;
  }
  const cursor = db.cursor({ gte: new Uint8Array(0), lt: Uint8Array.of(0xff) }, { keysOnly: true });
  const rows = await cursor.next(1).finally(() => cursor.close());
  if (rows.length > 0) throw new CairnError('corrupt', 'the metadata does not say its format');
  await db.write([{ key: formatKey, value: formatValue }]);
}
