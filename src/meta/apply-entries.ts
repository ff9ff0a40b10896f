// Applies entries to the rows, in order. What they change, and the index of the last of them, go to the
// disk in the same synced batch; usually all entries of one call make one batch. A transaction that
// reads or deletes a range in which the batch has changed something first makes the batch durable, so
// ranges are read from the rows alone. Where batches are cut makes no difference to any answer.

import { assert, CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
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
  | { readonly kind: 'txn'; readonly txn: Txn }
  | { readonly kind: 'compact'; readonly revision: number };

export interface KvEntry {
  /** Greater than that of every entry before. */
  readonly index: number;
  /** Undefined for an entry that means nothing to the metadata, but moves the index. */
  readonly command: KvCommand | undefined;
}

/** The answer to a command. An error is the same on every node, and means that the command has changed nothing. */
export type KvOutcome = TxnResult | CairnError | undefined;

/** Makes these rows durable, together with the state that they lead to. */
export type CommitRows = (rows: readonly RowChange[], state: StateRow) => Promise<void>;

/** A key after the entries so far. */
interface KnownKey {
  readonly key: Uint8Array;
  head: KeyHead | undefined;
  /** Undefined also as long as nobody has needed it. */
  value: Uint8Array | undefined;
}

const noBytes = new Uint8Array(0);

export class EntryApplier {
  readonly #db: RowReader;
  readonly #commit: CommitRows;
  #state: StateRow;
  /** All keys that an entry names, and all that were changed, by `keyName`. */
  readonly #keys = new Map<string, KnownKey>();
  /** The same by the arrays that they came in: each is asked about several times, and to make its name costs more than the rest. */
  readonly #keysAsGiven = new Map<Uint8Array, KnownKey>();
  #rows: RowChange[] = [];
  #changed: Uint8Array[] = [];
  readonly #outcomes: KvOutcome[] = [];
  /** The number of entries whose effects are durable. */
  #durableCount = 0;

  constructor(db: RowReader, state: StateRow, commit: CommitRows) {
    this.#db = db;
    this.#state = state;
    this.#commit = commit;
  }

  /**
   * To be called once. `known` gets the outcomes as soon as they are certain, before the last of them is durable.
   * Rejects if nothing became durable; after a later failure, returns the outcomes of the durable entries alone.
   */
  async apply(entries: readonly KvEntry[], known: (outcomes: readonly KvOutcome[]) => void): Promise<KvOutcome[]> {
    try {
      await this.#readHeads(entries);
      for (const { index, command } of entries) {
        const outcome = command && (await this.#perform(command));
        this.#state = { ...this.#state, appliedIndex: index };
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
    if (revision > this.#state.revision) {
      return new CairnError('out_of_range', `revision ${revision} is still to come`);
    }
    this.#state = { ...this.#state, compacted: Math.max(this.#state.compacted, revision) };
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
      if (keys.length > limits.kvDeletedCountMax) {
        return new CairnError('too_large', `a delete takes ${limits.kvDeletedCountMax} keys at most`);
      }
      doomed.set(operation.range, keys);
    }
    const { results, changes } = performOperations(branch, this.#state.revision + 1, view);
    if (changes.length > 0) this.#record(changes);
    return { succeeded, revision: this.#state.revision, results };
  }

  async #readRange(operation: Operation & { kind: 'range' }): Promise<Page> {
    const { range, after, keysOnly } = operation;
    if (range.end !== undefined) return readPage(this.#db, range, operation);
    const isBehind = after !== undefined && compareKeys(after, range.start) >= 0;
    const [single] = isBehind ? [] : this.#single(range);
    if (single === undefined) return { items: [], more: false };
    const { key, head } = single;
    const value = keysOnly ? noBytes : (this.#known(key).value ?? (await readValues(this.#db, [single]))[0]!);
    return { items: [{ key, value, ...head }], more: false };
  }

  async #readDoomed(range: KeyRange): Promise<readonly PresentKey[]> {
    return range.end === undefined
      ? this.#single(range)
      : presentKeys(this.#db, spanOf(range), limits.kvDeletedCountMax + 1);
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
    const values = await readValues(this.#db, wanted);
    for (const [i, { key }] of wanted.entries()) this.#known(key).value = values[i];
  }

  #record(changes: readonly KvChange[]): void {
    const revision = this.#state.revision + 1;
    this.#state = { ...this.#state, revision };
    for (const [index, change] of changes.entries()) {
      const known = this.#known(change.key);
      known.head = change.put?.head;
      known.value = change.put?.value;
      this.#changed.push(change.key);
      this.#rows.push(...rowsOf(change, revision, index));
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
    await this.#commit(this.#rows, this.#state);
    this.#durableCount = this.#outcomes.length;
    this.#rows = [];
    this.#changed = [];
  }

  /** Looks up the heads of all keys that the entries name, in one read. */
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
      this.#db,
      named.map(({ key }) => key),
    );
    for (const [i, known] of named.entries()) known.head = heads[i];
  }

  #known(key: Uint8Array): KnownKey {
    const given = this.#keysAsGiven.get(key);
    if (given !== undefined) return given;
    const name = keyName(key);
    const known = this.#keys.get(name) ?? { key, head: undefined, value: undefined };
    this.#keys.set(name, known);
    this.#keysAsGiven.set(key, known);
    return known;
  }
}

function rowsOf({ key, put, before }: KvChange, revision: number, index: number): RowChange[] {
  const head = headKey(key);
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

/** Everything a transaction can ask for has been looked up before it is performed. */
function lookedUp<T>(found: T | undefined): T {
  assert(found !== undefined, 'a transaction reads what was looked up for it');
  return found;
}
