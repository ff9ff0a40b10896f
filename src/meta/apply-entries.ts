// Applies log entries to the rows, in order. Their changes and the last applied index go to disk in one synced batch,
// usually one per call. Ranges are read only from the database, so a transaction that reads or deletes a range with
// unflushed changes flushes first. Batch boundaries never affect results.

import { assert, CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { compareKeys, isInRange, keyName, spanOf } from './keys.js';
import type { Compare, KeyRange, Operation, Page, Txn, TxnResult } from './kv.js';
import { holdsAll, type KvChange, type KvView, type PresentKey, performOperations } from './perform-txn.js';
import { presentKeys, readHeads, readPage, readValues } from './read-rows.js';
import type { RowChange, RowReader } from './row-db.js';
import {
  changeKey,
  encodeChange,
  encodeHead,
  encodeVersion,
  headKey,
  type KeyHead,
  type StateRow,
  versionKey,
} from './rows.js';

export type KvCommand =
  { readonly kind: 'txn'; readonly txn: Txn } | { readonly kind: 'compact'; readonly revision: number };

export interface KvEntry {
  /** Greater than that of every entry before. */
  readonly index: number;
  /** Undefined for an entry that only advances the index. */
  readonly command: KvCommand | undefined;
}

/** The result of a command. An error is the same on every node, and means that the command changed nothing. */
export type KvOutcome = TxnResult | CairnError | undefined;

/** Makes the rows durable, atomically with the resulting state. */
export type CommitRows = (rows: readonly RowChange[], state: StateRow) => Promise<void>;

/** The state of a key after the entries so far. */
interface KnownKey {
  readonly key: Uint8Array;
  readonly headKey: Uint8Array;
  head: KeyHead | undefined;
  /** Also undefined until it has been loaded. */
  value: Uint8Array | undefined;
}

const noBytes = new Uint8Array(0);

export class EntryApplier {
  /** All keys that the entries mention or have changed, by `keyName`. */
  readonly #keys = new Map<string, KnownKey>();
  /** The same keys by array identity. Each is looked up several times, and `keyName` costs more than the lookup. */
  readonly #keysAsGiven = new Map<Uint8Array, KnownKey>();
  #rows: RowChange[] = [];
  #changed: Uint8Array[] = [];
  readonly #outcomes: KvOutcome[] = [];
  /** The number of entries whose effects are durable. */
  #durableCount = 0;

  constructor(
    private readonly db: RowReader,
    private state: StateRow,
    private readonly commit: CommitRows,
  ) {}

  /**
   * Call once. `known` gets the outcomes as soon as they are certain, before they are all durable. Rejects if nothing
   * became durable; after a later failure, returns only the outcomes of the durable entries.
   */
  async apply(entries: readonly KvEntry[], known: (outcomes: readonly KvOutcome[]) => void): Promise<KvOutcome[]> {
    try {
      await this.#readHeads(entries);
      for (const { index, command } of entries) {
        const outcome = command && (await this.#perform(command));
        this.state = { ...this.state, appliedIndex: index };
        this.#outcomes.push(outcome);
      }
      known(this.#outcomes);
      await this.#flush();
    } catch (error) {
      if (this.#durableCount === 0) throw error;
    }
    return this.#outcomes.slice(0, this.#durableCount);
  }

  #perform(command: KvCommand): Promise<KvOutcome> | KvOutcome {
    return command.kind === 'txn' ? this.#performTxn(command.txn) : this.#compact(command.revision);
  }

  #compact(revision: number): KvOutcome {
    if (revision > this.state.revision) {
      return new CairnError('out_of_range', `revision ${revision} is in the future`);
    }
    this.state = { ...this.state, compacted: Math.max(this.state.compacted, revision) };
    return undefined;
  }

  async #performTxn({ compares = [], success, failure = [] }: Txn): Promise<KvOutcome> {
    const view: KvView = {
      head: (key) => this.#known(key).head,
      value: (key) => lookedUp(this.#known(key).value),
      page: (operation) => lookedUp(pages.get(operation)),
      keys: (range) => lookedUp(doomed.get(range)),
    };
    const pages = new Map<Operation, Page>();
    const doomed = new Map<KeyRange, readonly PresentKey[]>();
    await this.#readValues(compares);
    const succeeded = holdsAll(compares, view);
    const branch = succeeded ? success : failure;
    if (this.#readsChanges(branch)) await this.#flush();
    for (const operation of branch) {
      if (operation.kind === 'range') pages.set(operation, await this.#readRange(operation));
      if (operation.kind !== 'delete') continue;
      const keys = await this.#readDoomed(operation.range);
      if (keys.length > metadataLimits.kvDeletedCountMax) {
        return new CairnError('too_large', `a delete may remove at most ${metadataLimits.kvDeletedCountMax} keys`);
      }
      doomed.set(operation.range, keys);
    }
    const { results, changes } = performOperations(branch, this.state.revision + 1, view);
    if (changes.length > 0) this.#record(changes);
    return { succeeded, revision: this.state.revision, results };
  }

  async #readRange(operation: Operation & { kind: 'range' }): Promise<Page> {
    const { range, after, keysOnly } = operation;
    if (range.end !== undefined) return readPage(this.db, range, operation);
    const startsLater = after !== undefined && compareKeys(after, range.start) >= 0;
    const [single] = startsLater ? [] : this.#single(range);
    if (single === undefined) return { items: [], more: false };
    const { key, head } = single;
    const value = keysOnly ? noBytes : (this.#known(key).value ?? (await readValues(this.db, [single]))[0]!);
    return { items: [{ key, value, ...head }], more: false };
  }

  async #readDoomed(range: KeyRange): Promise<readonly PresentKey[]> {
    return range.end === undefined
      ? this.#single(range)
      : presentKeys(this.db, spanOf(range), metadataLimits.kvDeletedCountMax + 1);
  }

  #single({ start: key }: KeyRange): PresentKey[] {
    const head = this.#known(key).head;
    return head === undefined ? [] : [{ key, head }];
  }

  /** Reads the compared values that are not in memory yet. */
  async #readValues(compares: readonly Compare[]): Promise<void> {
    const wanted = compares
      .filter(({ key, target }) => target === 'value' && this.#known(key).value === undefined)
      .flatMap(({ key }) => this.#single({ start: key }));
    const values = await readValues(this.db, wanted);
    for (const [i, { key }] of wanted.entries()) this.#known(key).value = values[i];
  }

  #record(changes: readonly KvChange[]): void {
    const revision = this.state.revision + 1;
    this.state = { ...this.state, revision };
    for (const [index, change] of changes.entries()) {
      const known = this.#known(change.key);
      known.head = change.put?.head;
      known.value = change.put?.value;
      this.#changed.push(change.key);
      this.#rows.push(...rowsOf(change, known.headKey, revision, index));
    }
  }

  #readsChanges(operations: readonly Operation[]): boolean {
    return operations.some(
      (operation) =>
        operation.kind !== 'put' &&
        operation.range.end !== undefined &&
        this.#changed.some((key) => isInRange(key, operation.range)),
    );
  }

  async #flush(): Promise<void> {
    await this.commit(this.#rows, this.state);
    this.#durableCount = this.#outcomes.length;
    this.#rows = [];
    this.#changed = [];
  }

  /** Prefetches the heads of all keys that the entries mention, in one read. */
  async #readHeads(entries: readonly KvEntry[]): Promise<void> {
    for (const { command } of entries) {
      if (command?.kind !== 'txn') continue;
      const { compares = [], success, failure = [] } = command.txn;
      for (const { key } of compares) this.#known(key);
      for (const operation of [...success, ...failure]) {
        if (operation.kind === 'put') this.#known(operation.key);
        else if (operation.range.end === undefined) this.#known(operation.range.start);
      }
    }
    const named = [...this.#keys.values()];
    const heads = await readHeads(
      this.db,
      named.map((known) => known.headKey),
    );
    for (const [i, known] of named.entries()) known.head = heads[i];
  }

  #known(key: Uint8Array): KnownKey {
    const given = this.#keysAsGiven.get(key);
    if (given !== undefined) return given;
    const name = keyName(key);
    const known = this.#keys.get(name) ?? { key, headKey: headKey(key), head: undefined, value: undefined };
    this.#keys.set(name, known);
    this.#keysAsGiven.set(key, known);
    return known;
  }
}

function rowsOf({ key, put, before }: KvChange, head: Uint8Array, revision: number, index: number): RowChange[] {
  const version = versionKey(key, revision);
  const change = changeKey(revision, index);
  const deleted = put === undefined;
  const { createRevision = 0, version: number = 0 } = put?.head ?? {};
  return [
    { key: head, value: put && encodeHead(head, put.head) },
    {
      key: version,
      value: encodeVersion(version, { deleted, createRevision, version: number, value: put?.value ?? noBytes }),
    },
    { key: change, value: encodeChange(change, { deleted, previous: before?.revision ?? 0, key }) },
  ];
}

/** Everything that a transaction reads is prefetched before it runs. */
function lookedUp<T>(found: T | undefined): T {
  assert(found !== undefined, 'a transaction reads what was looked up for it');
  return found;
}
