// The metadata engine for an external PostgreSQL database (13 or later), which any number of servers share. Concurrent
// transactions of one server share a commit, and its concurrent reads of single keys share a request. A commit has a random
// id, under which the database records its outcome, so a retry after a lost response applies nothing twice.

import { Batcher } from '../../base/async/batcher.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { EngineObserver } from '../../base/monitoring/engine-request.js';
import { type Random, uniqueName } from '../../base/random.js';
import { kib } from '../../base/units.js';
import {
  checkKey,
  checkRange,
  checkRangeRead,
  checkRead,
  checkRevision,
  checkTxn,
  checkWatch,
  txnBytes,
} from '../check-txn.js';
import type {
  KeyRange,
  KeyValue,
  KvStatus,
  KvStore,
  Operation,
  OperationResult,
  Page,
  RangeOptions,
  RangePage,
  ReadOptions,
  Txn,
  TxnResult,
  WatchBatch,
  WatchOptions,
} from '../kv.js';
import { type QueuedWrite, WriteQueue } from '../write-queue.js';
import { LastChanges } from './last-changes.js';
import { PostgresClient } from './postgres-client.js';
import { decodeBytes, decodeItem, encodeSpan, encodeTxn, type Outcome, type Span } from './postgres-messages.js';
import { postgresSettings, type Variables } from './postgres-settings.js';
import { PostgresWatches } from './postgres-watches.js';

/** Delay between a failed commit and the empty one that checks for recovery. */
const postgresProbeMilliseconds = 5000;
/** Bytes that end a group commit in PostgreSQL. All other servers' commits wait for it. */
const postgresBatchBytesMax = 256 * kib;

export interface PostgresKvOptions extends EngineObserver {
  /** `postgres://USER:PASSWORD@HOST:PORT/DATABASE`. The PG* entries of `variables` supply what it omits. */
  readonly url: string;
  readonly variables: Variables;
  /** Called for each connection. */
  readonly readPassword?: (() => string) | undefined;
  /** Sorts the keys into a few kinds, for `mayHaveLost`. */
  readonly kindOf?: (key: Uint8Array) => string;
  /** Whether the key also changes while all servers are idle. */
  readonly isHeartbeat?: (key: Uint8Array) => boolean;
  /** The schema of Cairn's tables. Nothing outside it is read or changed. */
  readonly schema: string;
  readonly clock: Clock;
  readonly random: Random;
}

/** Why the database is unusable. */
export interface PostgresFailure {
  readonly kind: 'rolledBack' | 'unreachable' | 'refusesWrites';
  readonly error: CairnError;
}

/** `since` is when the caller began to wait, so that the time in a queue counts against the deadline. */
type Waiting<T> = T & { readonly since: number };

export class PostgresKv implements KvStore {
  readonly #writes = new WriteQueue<Waiting<{ txn: Txn }>, Outcome>(postgresBatchBytesMax, (batch) =>
    this.#commit(batch),
  );
  readonly #gets = new Batcher<Waiting<{ span: Span }>, KeyValue | undefined>({
    select: (queue) => queue.slice(0, metadataLimits.kvOperationsCountMax),
    run: async (batch) => {
      const spans = batch.map(({ request }) => request.span);
      const { pages } = await this.#read(spans, undefined, batch.at(-1)!.request.since);
      for (const [i, { resolve }] of batch.entries()) resolve(pages[i]!.items[0]);
    },
  });
  /** Leaves connections for commits, gets and watches. */
  readonly #scans = new Semaphore(metadataLimits.postgresConnectionsCountMax / 2);
  readonly #watches: PostgresWatches;
  readonly #lastChanges: LastChanges;
  #polling: Promise<void> | undefined;
  #commitError: CairnError | undefined;
  #cancelProbe = () => {};

  private constructor(
    private readonly client: PostgresClient,
    private readonly options: PostgresKvOptions,
    /** The hosts, the database and the schema. A copy of the metadata differs in one of them. */
    readonly location: string,
  ) {
    this.#lastChanges = new LastChanges(client, options.kindOf ?? (() => ''));
    this.#watches = new PostgresWatches(
      client,
      options.clock,
      (key) => this.#lastChanges.record(key),
      options.isHeartbeat,
    );
  }

  /** Throws `invalid_argument` for a setting, `failed_precondition` for an unsuitable database, or `unavailable`. */
  static async open(options: PostgresKvOptions): Promise<PostgresKv> {
    const { url, variables, readPassword } = options;
    const settings = postgresSettings(url, variables, readPassword);
    const places = settings.map(({ client: { host, port, database, user } }) => `${host}:${port}/${database ?? user}`);
    const kv = new PostgresKv(
      await PostgresClient.open(settings, options),
      options,
      `${places.sort()}/${options.schema}`,
    );
    kv.#polling = kv.#watches.poll();
    return kv;
  }

  get failure(): PostgresFailure | undefined {
    const error = this.#watches.cutOff;
    if (error !== undefined) return { kind: error === this.client.rollback ? 'rolledBack' : 'unreachable', error };
    return this.#commitError && { kind: 'refusesWrites', error: this.#commitError };
  }

  /** Resolves when the database turns out to have lost commits. All calls fail from then on. */
  get rolledBack(): Promise<CairnError> {
    return this.client.rolledBack;
  }

  /** False if the database still has every change to this kind of key that this server has seen. */
  mayHaveLost(kind: string): Promise<boolean> {
    return this.#lastChanges.mayHaveLost(kind);
  }

  async get(key: Uint8Array, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    checkKey(key);
    if (options.revision !== undefined) return (await this.range({ start: key }, options)).items[0];
    return this.#gets.add({ span: encodeSpan({ start: key }), since: this.#begin() });
  }

  async range(range: KeyRange, options: RangeOptions = {}): Promise<RangePage> {
    checkRangeRead(range, options);
    const { pages, revision } = await this.#scan((since) =>
      this.#read([encodeSpan(range, options)], options.revision, since),
    );
    return { revision, ...pages[0]! };
  }

  async count(range: KeyRange, options: ReadOptions = {}): Promise<number> {
    checkRange(range);
    checkRead(options);
    let { revision } = options;
    for (let total = 0, after: Uint8Array | undefined; ;) {
      const request = { revision, ...encodeSpan(range, { after, limit: metadataLimits.postgresStepRowsMax }) };
      const { state, result } = await this.#scan((since) => this.client.call('count_keys', request, since));
      total += result.count;
      if (result.last === null) return total;
      after = decodeBytes(result.last);
      revision ??= state.revision;
    }
  }

  async txn(txn: Txn): Promise<TxnResult> {
    checkTxn(txn);
    const { compares = [], success, failure = [] } = txn;
    if (compares.length === 0 && success.every(({ kind }) => kind === 'range')) {
      const { pages, revision } = await this.#scan((since) => this.#read(spansOf(success), undefined, since));
      return { succeeded: true, revision, results: resultsOf(success, pages, []) };
    }
    const { succeeded, before, counts } = await this.#writes.add({ txn, since: this.#begin() }, txnBytes(txn));
    if (counts === null)
      throw new CairnError('too_large', `a delete may remove at most ${metadataLimits.kvDeletedCountMax} keys`);
    const branch = succeeded ? success : failure;
    for (const each of branch)
      if (each.kind !== 'range') this.#lastChanges.record(each.kind === 'put' ? each.key : each.range.start);
    const pages = await this.#readAfterCommit(spansOf(branch), before);
    const revision = counts.some((count) => count > 0) ? before + 1 : before;
    return { succeeded, revision, results: resultsOf(branch, pages, counts) };
  }

  async *watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    checkWatch(range, options);
    return yield* this.#watches.watch(range, options);
  }

  /** Also deletes the compacted rows, unless another server is doing that. */
  async compact(revision: number): Promise<void> {
    checkRevision(revision);
    await this.client.call('compact', { revision }, this.#begin());
    for (let more = true; more;) more = (await this.client.call('sweep', null)).result;
  }

  async status(): Promise<KvStatus> {
    const { revision, commit_number: index } = (await this.client.call('read_pages', { spans: [] }, this.#begin()))
      .state;
    const nodeId = this.client.address;
    return {
      engine: 'postgres',
      nodeId,
      role: 'leader',
      term: 1,
      leaderId: nodeId,
      commitIndex: index,
      appliedIndex: index,
      revision,
      peers: [],
    };
  }

  /** Fails the calls in flight, for which `close` would wait, and all later ones. */
  disconnect(): Promise<void> {
    return this.client.close();
  }

  async close(): Promise<void> {
    const committed = this.#writes.close();
    if (this.failure === undefined) await committed.then(() => this.#scans.settled());
    await this.client.close();
    await this.#polling;
    this.#cancelProbe();
  }

  async #commit(batch: readonly QueuedWrite<Waiting<{ txn: Txn }>, Outcome>[]): Promise<void> {
    const commands = batch.map(({ request }) => request.command);
    const txns = commands.map(({ txn }) => encodeTxn(txn));
    const request = { id: uniqueName(this.options.random), after: this.client.state.commit_number, txns };
    try {
      const { result } = await this.client.call('commit_txns', request, commands.at(-1)!.since);
      this.#commitError = undefined;
      for (const [i, { resolve }] of batch.entries()) resolve(result[i]!);
    } catch (error) {
      if (this.#watches.cutOff === undefined) this.#commitError = error as CairnError;
      if (this.#commitError !== undefined) this.#scheduleProbe();
      throw error;
    }
  }

  /** A server that reports a failed commit gets no more writes, so an empty commit has to show the recovery. */
  #scheduleProbe(): void {
    const { clock } = this.options;
    this.#cancelProbe();
    this.#cancelProbe = clock.after(postgresProbeMilliseconds, () => {
      // `#commit` records the outcome.
      this.#writes.add({ txn: { success: [] }, since: clock.monotonic() }, 0).catch(() => {});
    });
  }

  /** A transaction's reads come from the history, which keeps them out of the lock and of the recorded outcome. */
  async #readAfterCommit(spans: readonly Span[], revision: number): Promise<Page[]> {
    if (spans.length === 0) return [];
    try {
      return (await this.#scan((since) => this.#read(spans, revision, since), this.options.clock.monotonic())).pages;
    } catch (cause) {
      throw new CairnError('unavailable', 'the transaction has committed, but its reads failed', { cause });
    }
  }

  /** Returns the time. Throws during an outage, whose end the poll detects. */
  #begin(): number {
    const { cutOff } = this.#watches;
    if (cutOff !== undefined) throw cutOff;
    return this.options.clock.monotonic();
  }

  #scan<T>(work: (since: number) => Promise<T>, since = this.#begin()): Promise<T> {
    return this.#scans.run(() => work(since));
  }

  /** Reads a page of each span at one revision, by default the current one. */
  async #read(
    spans: readonly Span[],
    at: number | undefined,
    since: number,
  ): Promise<{ pages: Page[]; revision: number }> {
    const pages: Page[] = [];
    let revision = at;
    do {
      const request = { revision, spans: spans.slice(pages.length) };
      const { state, result } = await this.client.call('read_pages', request, pages.length === 0 ? since : undefined);
      for (const { items, more } of result) pages.push({ items: items.map(decodeItem), more });
      revision ??= state.revision;
    } while (pages.length < spans.length);
    return { pages, revision };
  }
}

function spansOf(operations: readonly Operation[]): Span[] {
  return operations.flatMap((operation) => (operation.kind === 'range' ? encodeSpan(operation.range, operation) : []));
}

/** Merges the results of the reads and of the writes into the order of the operations. */
function resultsOf(
  operations: readonly Operation[],
  pages: readonly Page[],
  counts: readonly number[],
): OperationResult[] {
  let [reads, writes] = [0, 0];
  return operations.map(({ kind }) => {
    if (kind === 'range') return { kind, ...pages[reads++]! };
    const count = counts[writes++]!;
    return kind === 'put' ? { kind } : { kind, deleted: count };
  });
}
