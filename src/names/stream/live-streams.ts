// Live streams: append-only logs of records that clients can read while they grow. Any node can accept or serve any
// stream, because the order of its pieces is in the shared metadata and their bytes are collectable blobs.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { NameLocks } from '../../base/async/name-locks.js';
import { CairnError } from '../../base/errors.js';
import { streamLimits } from '../../base/limits/stream.js';
import { growthCost, rowCost } from '../../base/names/namespace.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import { type AppendDeps, appendRecords } from './append-records.js';
import { bitRateAt } from './bit-rate.js';
import { type SettleDeps, settleStream } from './settle-stream.js';
import {
  lastChangeOf,
  noStream,
  type OpenStreamOptions,
  type PublishOptions,
  type StopOptions,
  StreamCatalog,
  type StreamCatalogDeps,
  type StreamFilter,
  takenOver,
} from './stream-catalog.js';
import { StreamPieces } from './stream-pieces.js';
import { type PlacedRecord, StreamReader, type StreamReaderDeps } from './stream-reader.js';
import { checkRecord, type StreamRecord } from './stream-record.js';
import type { StreamRow, StreamTail } from './stream-rows.js';
import { type KnownTail, StreamTails } from './stream-tails.js';
import { StreamWriter } from './stream-writer.js';

/** Interval of the scan for ended streams that have no blob yet, and for deleted streams that still have pieces. */
const streamSweepMilliseconds = 30_000;
/** Delay before retrying to store an ended stream as a blob after running out of space. */
export const streamNoSpaceRetryMilliseconds = 600_000;

export interface LiveStreamsDeps extends StreamCatalogDeps, Omit<AppendDeps, 'pieces'>, Pick<SettleDeps, 'diskSpace'> {
  /** The rows under `streamKeys.tailsPrefix`. Closed with the streams. */
  readonly rows: FollowedRows;
  /** Whether this node takes over the unfinished work of `nodeId`. */
  standsInFor(nodeId: string): boolean;
  readonly tasks: TaskRunner;
}

export interface StreamStatus {
  readonly stream: StreamRow;
  readonly size: number;
  readonly changedAt: number;
  /** The node that accepted the latest records; undefined once the stream is settled. */
  readonly nodeId: string | undefined;
  readonly bitRate: number;
  /** The number of readers on this node. */
  readonly readers: number;
}

/** A byte range of a stream. Without `end`, it follows the stream until that ends. */
export interface StreamRange {
  readonly start: number;
  readonly end?: number | undefined;
}

interface AppendOptions extends OpenStreamOptions {
  readonly at?: number | undefined;
  /** Throws `conflict` instead of replacing a publisher. */
  readonly defersToPublisher?: boolean | undefined;
  /** Cancels an append that has not begun, as while it waits for others. */
  readonly signal?: AbortSignal | undefined;
}

export class LiveStreams {
  readonly #catalog: StreamCatalog;
  readonly #tails: StreamTails;
  readonly #appending: AppendDeps;
  readonly #reading: StreamReaderDeps;
  readonly #leaving = new AbortController();
  /** Atomic appends through this node take turns for each key, because all but one would lose the race for the tail. */
  readonly #appendLocks = new NameLocks();
  /** Reader counts by stream id. */
  readonly #readers = new Map<string, number>();
  /** Streams being settled or removed, by id. */
  readonly #settling = new Map<string, Promise<void>>();
  /** Streams that could not be settled for lack of space or because of their size, by id. */
  readonly #stuck = new Map<string, { readonly since: number; readonly error: CairnError }>();
  /** Finds the ended streams that are not settled (merged into one blob) yet. They are settled concurrently. */
  readonly #sweeps: Task;

  constructor(private readonly deps: LiveStreamsDeps) {
    this.#sweeps = deps.tasks.add({
      name: 'stream-merge',
      intervalMilliseconds: streamSweepMilliseconds,
      retryMilliseconds: streamSweepMilliseconds,
      backlog: () => this.#settling.size + this.#stuck.size,
      run: () => this.#sweep(),
    });
    this.#catalog = new StreamCatalog(deps);
    this.#tails = new StreamTails(deps.rows, this.#leaving.signal);
    const pieces = new StreamPieces(deps);
    this.#appending = { ...deps, pieces };
    this.#reading = {
      pieces,
      tails: this.#tails,
      store: deps.store,
      leaving: this.#leaving.signal,
      rowOf: async ({ key, id }) => {
        const row = await this.#catalog.read(key);
        return row?.id === id ? row : undefined;
      },
    };
  }

  /** Starts periodically settling the streams that an earlier process or another node left unfinished. */
  startSweeping(): void {
    void this.#sweeps.runNow();
  }

  /** The number of live streams being published through this node. */
  get publishedCount(): number {
    let count = 0;
    for (const { state, nodeId } of this.#tails.all()) if (state === 'live' && nodeId === this.deps.nodeId) count++;
    return count;
  }

  /** Creates a stream or resumes a live one, fencing off any previous publisher. */
  async publish(key: string, options: PublishOptions = {}): Promise<StreamWriter> {
    const known = await this.#catalog.takeOver(key, options);
    return new StreamWriter({ ...this.#appending, rules: this.deps.rules, leaving: this.#leaving.signal }, known);
  }

  /** Appends the records atomically, and returns the tail. Throws `conflict` if `at` is given and is not the end. */
  async append(
    key: string,
    records: readonly StreamRecord[],
    { at, defersToPublisher, signal, ...options }: AppendOptions = {},
  ): Promise<StreamTail> {
    for (const record of records) checkRecord(record);
    const bytes = records.reduce((sum, record) => sum + record.bytes.length, 0);
    if (records.length > streamLimits.pieceRecordsCountMax || bytes > streamLimits.pieceBytesMax) {
      const most = `${streamLimits.pieceRecordsCountMax} records, and ${streamLimits.pieceBytesMax} bytes`;
      throw new CairnError('too_large', `one call can append at most ${most}`);
    }
    const { rules } = this.deps;
    const requireEnd = (end: number) => {
      if (at !== undefined && end !== at) throw new CairnError('conflict', `the stream ends at ${end}, not at ${at}`);
    };
    let attempts = 0;
    const attempt = async (): Promise<KnownTail | undefined> => {
      throwIfCanceled(signal);
      const found = await this.#catalog.open(key, options, async () => {
        requireEnd(0);
        await rules.checkQuota(key, rowCost(bytes));
      });
      requireEnd(found.tail.end);
      if (records.length === 0) return found;
      if (defersToPublisher && found.tail.publisher !== undefined) throw takenOver(key);
      // A busy publisher would win every race, so a retry first fences it off.
      const mustFence = attempts++ > 0 && found.tail.publisher !== undefined;
      const known = mustFence ? await this.#catalog.claim(found, undefined) : found;
      if (known === undefined) return undefined;
      // Clear the publisher's name, so that it gets `conflict` if it tries to resume.
      const unclaimed = { ...known, tail: { ...known.tail, publisher: undefined } };
      return rules.charge(key, growthCost(known.tail.end, bytes), () =>
        appendRecords(this.#appending, unclaimed, records),
      );
    };
    return (await this.#appendLocks.hold(key, () => untilCommitted(this.deps, attempt))).tail;
  }

  /** Throws `not_found` if there is no such stream. */
  async find(key: string): Promise<StreamRow> {
    const row = await this.#catalog.read(key);
    if (row === undefined) throw noStream(key);
    return row;
  }

  async status(stream: StreamRow): Promise<StreamStatus> {
    const tail = (await this.#catalog.readTail(stream.id))?.tail;
    const isLive = stream.over === undefined;
    return {
      stream,
      size: await this.#endOf(stream, tail),
      changedAt: lastChangeOf(stream, tail),
      nodeId: tail?.nodeId,
      bitRate: isLive && tail !== undefined ? Math.round(bitRateAt(tail, this.deps.clock.now())) : 0,
      readers: this.#readers.get(stream.id) ?? 0,
    };
  }

  /** Sorted by key. */
  list(options: Parameters<StreamCatalog['list']>[0]): Promise<StreamRow[]> {
    return this.#catalog.list(options);
  }

  count(options?: StreamFilter): Promise<number> {
    return this.#catalog.count(options);
  }

  /** The ranges for a reader that joins now: the latest metadata record, if any, then all future records. */
  async rangesFromNow(stream: StreamRow): Promise<readonly StreamRange[]> {
    const tail = (await this.#catalog.readTail(stream.id))?.tail;
    const live = { start: await this.#endOf(stream, tail) };
    return tail?.metadata === undefined ? [live] : [tail.metadata, live];
  }

  /** The stream's size. If it was settled after its row was read, it has no tail, so the row is read again. */
  async #endOf({ key, id, over }: StreamRow, tail: StreamTail | undefined): Promise<number> {
    const known = over?.size ?? tail?.end;
    if (known !== undefined) return known;
    const row = await this.#catalog.read(key);
    return (row?.id === id && row.over?.size) || 0;
  }

  /** Yields batches of records as they become available. */
  records(stream: StreamRow, range: StreamRange, signal: AbortSignal): AsyncGenerator<readonly PlacedRecord[]> {
    return this.#counted(
      stream,
      this.#read(stream, range, signal, (reader) => reader.records()),
    );
  }

  /** Yields bytes as they become available. */
  bytes(stream: StreamRow, range: StreamRange, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    return this.#counted(
      stream,
      this.#read(stream, range, signal, (reader) => reader.bytes()),
    );
  }

  /** Ends a stream and settles it in the background. Throws `conflict` if it has another id or publisher than given. */
  async stop(key: string, options?: StopOptions): Promise<StreamRow> {
    const row = await this.#catalog.stop(key, options);
    if (row.blob === undefined) this.#settle(row.id);
    return row;
  }

  /** Waits until an ended stream is merged into one blob. Throws if this node found that the blob does not fit. */
  async settled(stream: StreamRow, signal: AbortSignal): Promise<StreamRow> {
    const done = new AbortController();
    const ends = AbortSignal.any([signal, done.signal]);
    try {
      for (;;) {
        const seen = this.#tails.find(stream.id);
        const row = await this.find(stream.key);
        // The key may have been reused for another stream.
        if (row.id !== stream.id) throw noStream(stream.key);
        if (row.blob !== undefined) return row;
        throwIfCanceled(signal);
        this.#leaving.signal.throwIfAborted();
        const stuck = this.#stuck.get(stream.id);
        if (stuck !== undefined) throw stuck.error;
        const changed = this.#tails.changed(stream.id, seen, ends);
        const settling = this.#settling.get(stream.id);
        await Promise.race(settling === undefined ? [changed] : [changed, settling]);
      }
    } finally {
      done.abort();
    }
  }

  /** Throws `conflict` if `changedAt` is given and is not that of the stream's status. */
  async remove(key: string, changedAt?: number): Promise<void> {
    this.#settle(await this.#catalog.remove(key, changedAt));
  }

  /** Fails all waiting calls with `unavailable`, so that clients resume on another node. */
  leave(): void {
    this.#leaving.abort(
      new CairnError('unavailable', 'this server is stopping: resume on another, or retry here shortly'),
    );
  }

  async close(): Promise<void> {
    this.leave();
    await this.#sweeps.close();
    await Promise.all(this.#settling.values());
    this.#tails.close();
    await this.deps.rows.close();
  }

  async *#read<T>(
    { key, id }: Pick<StreamRow, 'key' | 'id'>,
    range: StreamRange,
    signal: AbortSignal,
    next: (reader: StreamReader) => Promise<T | undefined>,
  ): AsyncGenerator<T> {
    const reader = new StreamReader(this.#reading, { key, id, ...range, signal });
    try {
      for (let read = await next(reader); read !== undefined; read = await next(reader)) yield read;
    } finally {
      await reader.close();
    }
  }

  /** Counts the consumer as a reader of the stream while it iterates. */
  async *#counted<T>({ id }: StreamRow, items: AsyncGenerator<T>): AsyncGenerator<T> {
    this.#readers.set(id, (this.#readers.get(id) ?? 0) + 1);
    try {
      yield* items;
    } finally {
      const left = this.#readers.get(id)! - 1;
      if (left > 0) this.#readers.set(id, left);
      else this.#readers.delete(id);
    }
  }

  #sweep(): void {
    const { clock, nodeId, standsInFor } = this.deps;
    for (const { id, state, nodeId: last } of this.#tails.all()) {
      if (state === 'live' || (last !== nodeId && !standsInFor(last))) continue;
      const since = this.#stuck.get(id)?.since;
      if (since === undefined || clock.now() - since >= streamNoSpaceRetryMilliseconds) this.#settle(id);
    }
  }

  /** Never rejects. */
  #settle(id: string): void {
    if (this.#settling.has(id) || this.#leaving.signal.aborted) return;
    const deps = {
      ...this.deps,
      catalog: this.#catalog,
      bytesOf: (stream: Pick<StreamRow, 'key' | 'id'>, signal: AbortSignal) =>
        this.#read(stream, { start: 0 }, signal, (reader) => reader.bytes()),
    };
    this.#stuck.delete(id);
    const settling = settleStream(deps, id, this.#leaving.signal)
      .catch((error: unknown) => {
        if (this.#leaving.signal.aborted) return;
        const doesNotFit = error instanceof CairnError && (error.code === 'no_space' || error.code === 'too_large');
        if (!doesNotFit) return this.#sweeps.fail(error);
        // The stream stays readable from its pieces.
        this.#stuck.set(id, { since: this.deps.clock.now(), error });
        this.#sweeps.warn(error);
      })
      .finally(() => this.#settling.delete(id));
    this.#settling.set(id, settling);
  }
}
