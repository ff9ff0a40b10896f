// The metadata's state machine, over an ordered row database. It applies entries in order and returns their outcomes,
// without knowing where the order comes from: `LevelKv` assigns it locally, and a Raft node takes it from its log.
// Returned outcomes are durable. Only one `apply` may run at a time. Reads and watches may run concurrently with it,
// and never see part of a transaction.
//
// After a crash, the state is as of some applied entry, no older than the last acknowledged change. `appliedIndex` says
// which; later entries must be applied again. A failed write leaves the state unchanged.

import { Listeners } from '../base/async/listeners.js';
import { assert, CairnError } from '../base/errors.js';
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
  keyOfHead,
  type StateRow,
  stateKey,
} from './rows.js';
import { Sweeper } from './sweeper.js';

/** The state before the first transaction; as in etcd, it has revision 1. */
const firstState: StateRow = { revision: 1, compacted: 0, appliedIndex: 0 };
/** Raft entries that change nothing and are applied before the applied index is persisted. */
const kvUnwrittenEntriesMax = 1024;

/** The changed keys that stay in memory, beyond those of the last write. */
const recentKeysCountMax = 2048;

export interface ChangedKeys {
  readonly revision: number;
  /** As text, at least the keys that changed after the given revision and up to this one. Undefined if they are not known. */
  readonly keys: readonly string[] | undefined;
}

export class KvState {
  readonly #db: RowDb;
  readonly #sweeper: Sweeper;
  readonly #listeners = new Listeners();
  #state: StateRow;
  /** The last writes that changed anything, oldest first, each with its first revision and the head rows that it changed. */
  readonly #recentWrites: { readonly from: number; readonly headKeys: readonly Uint8Array[] }[] = [];
  #recentKeysCount = 0;
  #durableIndex: number;
  /** Whether the database may show a write that `#state` lacks. */
  #mayBeAhead = false;
  #isApplying = false;
  #isClosed = false;

  private constructor(db: RowDb, state: StateRow) {
    this.#db = db;
    this.#state = state;
    this.#durableIndex = state.appliedIndex;
    this.#sweeper = new Sweeper(db);
  }

  /** Takes ownership of the database, and closes it on failure. Throws `corrupt` for an unexpected format. */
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

  /** Earlier revisions cannot be read, and changes up to this one cannot be watched. */
  get compacted(): number {
    return this.#state.compacted;
  }

  /** Index of the last entry that was applied. */
  get appliedIndex(): number {
    return this.#state.appliedIndex;
  }

  /** The applied index stored on disk. Later applied entries have changed nothing. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** False from the start of a write until one has succeeded: the database may then have more than this state. */
  get isSettled(): boolean {
    return !this.#mayBeAhead;
  }

  /**
   * Resolves with one outcome per entry, in order, once their changes are durable. After a failed write, only the
   * entries before it have outcomes; the rest changed nothing and may be applied again. Rejects if none has an outcome.
   * `rowsAt` returns extra rows to write atomically with the state at that index. `known` gets the outcomes as soon as
   * they are certain, for callers whose entries are already durable elsewhere.
   */
  async apply(
    entries: readonly KvEntry[],
    rowsAt: (appliedIndex: number) => readonly RowChange[] = () => [],
    known: (outcomes: readonly KvOutcome[]) => void = () => {},
  ): Promise<KvOutcome[]> {
    this.refuseWhenClosed();
    assert(!this.#isApplying, 'calls of apply do not overlap');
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
    const before = this.#state;
    return this.#withSnapshot(async (reader) => {
      // The snapshot may or may not have a concurrent write.
      const state = this.#mayBeAhead || this.#state !== before ? await readState(reader) : before;
      return { ...(await readPage(reader, range, options)), revision: state.revision };
    });
  }

  async count(range: KeyRange, { revision }: ReadOptions): Promise<number> {
    this.refuseWhenClosed();
    if (revision === undefined) return countKeys(this.#db, range);
    return this.#at(revision, (reader) => countKeysAt(reader, range, revision));
  }

  /** Returns the next changes in the span, starting at revision `from`. Throws `out_of_range` if they are compacted. */
  async changes(from: number, span: KeySpan): Promise<Changes> {
    this.refuseCompacted(from);
    if (this.#isUnchanged(from, span)) return { batches: [], through: this.revision };
    return readChanges(this.#db, from, this.revision, span).catch((error) => {
      // The values may have been compacted and swept away while the changes were read.
      this.refuseCompacted(from);
      throw error;
    });
  }

  /** Fast path: whether the span is known to be unchanged since `from` without a read. Most watches cover few keys. */
  #isUnchanged(from: number, span: KeySpan): boolean {
    const { gte, lt } = headBounds(span);
    return this.#headKeysSince(from)?.some((key) => compareKeys(key, gte) >= 0 && compareKeys(key, lt) < 0) === false;
  }

  changedKeys(after: number): ChangedKeys {
    const { revision } = this;
    const headKeys = after >= revision ? [] : this.#headKeysSince(after + 1);
    return { revision, keys: headKeys?.map((key) => Buffer.from(keyOfHead(key)).toString()) };
  }

  #headKeysSince(revision: number): readonly Uint8Array[] | undefined {
    const first = this.#recentWrites.findLastIndex(({ from }) => from <= revision);
    if (first < 0) return undefined;
    const writes = this.#recentWrites.slice(first);
    return writes.length === 1 ? writes[0]!.headKeys : writes.flatMap(({ headKeys }) => headKeys);
  }

  #remember(from: number, headKeys: readonly Uint8Array[]): void {
    while (this.#recentKeysCount > recentKeysCountMax)
      this.#recentKeysCount -= this.#recentWrites.shift()!.headKeys.length;
    this.#recentWrites.push({ from, headKeys });
    this.#recentKeysCount += headKeys.length;
  }

  refuseCompacted(revision: number): void {
    if (revision <= this.compacted) throw compactedError(revision);
  }

  refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the metadata store is closed');
  }

  /** Calls back after every state change, and on close. Returns a function that unsubscribes. */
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
    const isFar = state.appliedIndex - this.#durableIndex >= kvUnwrittenEntriesMax;
    // Entries that changed nothing are safe to replay, so most of them need no write.
    if (isChanged || isFar) {
      this.#mayBeAhead = true;
      await this.#db.write([...rows, ...more, { key: stateKey, value: encodeState(state) }]);
      this.#mayBeAhead = false;
      this.#durableIndex = state.appliedIndex;
    }
    if (state.revision !== revision) {
      this.#remember(revision + 1, rows.map(({ key }) => key).filter(isHeadKey));
    }
    this.#state = state;
    this.#notify();
    this.#sweeper.sweepTo(state.compacted);
  }

  #notify(): void {
    this.#listeners.emit();
  }

  /** Reads at an earlier revision. If it is not compacted when the snapshot is taken, the snapshot has all of it. */
  async #at<T>(revision: number, read: (reader: RowReader) => Promise<T>): Promise<T> {
    if (revision > this.revision) throw new CairnError('out_of_range', `revision ${revision} is in the future`);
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
    if (Buffer.compare(format, formatValue) !== 0)
      throw new CairnError('corrupt', 'the metadata has an unknown format');
    return;
  }
  const cursor = db.cursor({ gte: new Uint8Array(0), lt: Uint8Array.of(0xff) }, { keysOnly: true });
  const rows = await cursor.next(1).finally(() => cursor.close());
  if (rows.length > 0) throw new CairnError('corrupt', 'the metadata has no format marker');
  await db.write([{ key: formatKey, value: formatValue }]);
}
