// Live streams: records that are appended under a key while others read them. Any node of a cluster publishes and sends any stream:
// what belongs to a stream, and in which order, is in the metadata that all of them share, and the bytes are parts in their store.

import { setMaxListeners } from 'node:events';
import { refuseWhenCanceled } from '../../base/async/interruptible.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import { type AppendDeps, appendRecords } from './append-records.js';
import { bitRateAt } from './bit-rate.js';
import { type SettleDeps, settleStream } from './settle-stream.js';
import {
  noStream,
  type OpenStreamOptions,
  type PublishOptions,
  StreamCatalog,
  type StreamCatalogDeps,
} from './stream-catalog.js';
import { StreamPieces } from './stream-pieces.js';
import { type PlacedRecord, StreamReader, type StreamReaderDeps } from './stream-reader.js';
import { checkRecord, type StreamRecord } from './stream-record.js';
import type { StreamRow, StreamTail } from './stream-rows.js';
import { type KnownTail, StreamTails } from './stream-tails.js';
import { StreamWriter } from './stream-writer.js';

export interface LiveStreamsDeps extends StreamCatalogDeps, Omit<AppendDeps, 'pieces'>, Pick<SettleDeps, 'diskSpace'> {
  /** The rows under `streamKeys.tailsPrefix`. Closed with the streams. */
  readonly rows: FollowedRows;
  /** Whether this node finishes what that one has left undone. */
  standsInFor(nodeId: string): boolean;
  /** Told why a stream that is over has not become a blob yet. It is tried again. */
  onFailed(error: unknown): void;
}

export interface StreamStatus {
  readonly stream: StreamRow;
  readonly size: number;
  /** The node that got the latest records; undefined when the blob has been made. */
  readonly nodeId: string | undefined;
  readonly bitRate: number;
  /** Who follows the stream at this node. */
  readonly readers: number;
}

/** A part of a stream; without an end all that there will be. */
export interface StreamPart {
  readonly start: number;
  readonly end?: number | undefined;
}

export class LiveStreams {
  readonly #deps: LiveStreamsDeps;
  readonly #catalog: StreamCatalog;
  readonly #tails: StreamTails;
  readonly #appending: AppendDeps;
  readonly #reading: StreamReaderDeps;
  readonly #leaving = new AbortController();
  /** By the stream's id. */
  readonly #readers = new Map<string, number>();
  /** Streams that are becoming blobs, or are being removed, by id. */
  readonly #settling = new Map<string, Promise<void>>();
  /** Streams that had no room as blobs, by id: since when, and why. */
  readonly #stuck = new Map<string, { readonly since: number; readonly error: CairnError }>();
  #cancelSweep = () => {};

  constructor(deps: LiveStreamsDeps) {
    this.#deps = deps;
    this.#catalog = new StreamCatalog(deps);
    this.#tails = new StreamTails(deps.rows, this.#leaving.signal);
    const pieces = new StreamPieces(deps);
    this.#appending = { ...deps, pieces };
    // Every publisher listens to it.
    setMaxListeners(0, this.#leaving.signal);
    this.#reading = {
      ...{ pieces, tails: this.#tails, store: deps.store, leaving: this.#leaving.signal },
      rowOf: async ({ key, id }) => {
        const row = await this.#catalog.read(key);
        return row?.id === id ? row : undefined;
      },
    };
  }

  /** From now on, what was left undone is done: by this process before it ended, or by another node. */
  startSweeping(): void {
    this.#sweep();
  }

  /** How many streams get their records at this node. */
  get publishedCount(): number {
    let count = 0;
    for (const { state, nodeId } of this.#tails.all()) if (state === 'live' && nodeId === this.#deps.nodeId) count++;
    return count;
  }

  /** Begins a stream or goes on with a live one, from then on in place of whoever published it before. */
  async publish(key: string, options: PublishOptions = {}): Promise<StreamWriter> {
    const known = await this.#catalog.takeOver(key, options);
    return new StreamWriter({ ...this.#appending, leaving: this.#leaving.signal }, known);
  }

  /** Appends all of the records or none, and returns the tail. `conflict` if the stream does not end at `at`, where that is given. */
  async append(
    key: string,
    records: readonly StreamRecord[],
    { at, ...options }: OpenStreamOptions & { readonly at?: number | undefined } = {},
  ): Promise<StreamTail> {
    for (const record of records) checkRecord(record);
    const bytes = records.reduce((sum, record) => sum + record.bytes.length, 0);
    if (records.length > limits.pieceRecordsCountMax || bytes > limits.pieceBytesMax) {
      const most = `${limits.pieceRecordsCountMax} records, and ${limits.pieceBytesMax} bytes`;
      throw new CairnError('too_large', `one call appends at most ${most}`);
    }
    const { tail } = await untilCommitted(this.#deps, async (): Promise<KnownTail | undefined> => {
      const known = await this.#catalog.open(key, options);
      if (at !== undefined && known.tail.end !== at) {
        throw new CairnError('conflict', `the stream ends at ${known.tail.end}, not at ${at}`);
      }
      if (records.length === 0) return known;
      // Whoever publishes the stream is told that somebody else has written to it.
      return appendRecords(this.#appending, { ...known, tail: { ...known.tail, publisher: undefined } }, records);
    });
    return tail;
  }

  /** `not_found` when there is none. */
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
      nodeId: tail?.nodeId,
      bitRate: isLive && tail !== undefined ? Math.round(bitRateAt(tail, this.#deps.clock.now())) : 0,
      readers: this.#readers.get(stream.id) ?? 0,
    };
  }

  /** In order of their keys. */
  list(options: Parameters<StreamCatalog['list']>[0]): Promise<StreamRow[]> {
    return this.#catalog.list(options);
  }

  count(): Promise<number> {
    return this.#catalog.count();
  }

  /** What somebody reads who joins now: the latest metadata, if there is any, and all that comes. */
  async partsFromNow(stream: StreamRow): Promise<readonly StreamPart[]> {
    const tail = (await this.#catalog.readTail(stream.id))?.tail;
    const live = { start: await this.#endOf(stream, tail) };
    return tail?.metadata === undefined ? [live] : [tail.metadata, live];
  }

  /** How long a stream is. Since its row was read it may have ended and become a blob, which has no tail. */
  async #endOf({ key, id, over }: StreamRow, tail: StreamTail | undefined): Promise<number> {
    const known = over?.size ?? tail?.end;
    if (known !== undefined) return known;
    const row = await this.#catalog.read(key);
    return (row?.id === id && row.over?.size) || 0;
  }

  /** The records of a stream, some at once, as soon as there are any. */
  records(stream: StreamRow, part: StreamPart, signal: AbortSignal): AsyncGenerator<readonly PlacedRecord[]> {
    return this.#counted(
      stream,
      this.#read(stream, part, signal, (reader) => reader.records()),
    );
  }

  /** The bytes of a stream, as soon as there are any. */
  bytes(stream: StreamRow, part: StreamPart, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    return this.#counted(
      stream,
      this.#read(stream, part, signal, (reader) => reader.bytes()),
    );
  }

  /** Ends a stream. It becomes a blob in the background. With `left`, a publisher ends only what he has published: else `conflict`. */
  async stop(key: string, left?: KnownTail): Promise<StreamRow> {
    const row = await this.#catalog.stop(key, left);
    if (row.blob === undefined) this.#settle(row.id);
    return row;
  }

  /** Resolves when the blob has been made of a stream that is over. Fails if this node has found that there is no room for it. */
  async settled(stream: StreamRow, signal: AbortSignal): Promise<StreamRow> {
    const answered = new AbortController();
    const ends = AbortSignal.any([signal, answered.signal]);
    try {
      for (;;) {
        const seen = this.#tails.find(stream.id);
        const row = await this.find(stream.key);
        // The key may have another stream by now.
        if (row.id !== stream.id) throw noStream(stream.key);
        if (row.blob !== undefined) return row;
        refuseWhenCanceled(signal);
        this.#leaving.signal.throwIfAborted();
        const stuck = this.#stuck.get(stream.id);
        if (stuck !== undefined) throw stuck.error;
        const changed = this.#tails.changed(stream.id, seen, ends);
        const settling = this.#settling.get(stream.id);
        await Promise.race(settling === undefined ? [changed] : [changed, settling]);
      }
    } finally {
      answered.abort();
    }
  }

  async remove(key: string): Promise<void> {
    this.#settle(await this.#catalog.remove(key));
  }

  /** Ends all calls that wait for something: other nodes go on with them. */
  leave(): void {
    this.#leaving.abort(new CairnError('unavailable', 'this server stops: go on at another, or here in a moment'));
  }

  async close(): Promise<void> {
    this.leave();
    this.#cancelSweep();
    await Promise.all(this.#settling.values());
    this.#tails.close();
    await this.#deps.rows.close();
  }

  async *#read<T>(
    { key, id }: Pick<StreamRow, 'key' | 'id'>,
    part: StreamPart,
    signal: AbortSignal,
    next: (reader: StreamReader) => Promise<T | undefined>,
  ): AsyncGenerator<T> {
    const reader = new StreamReader(this.#reading, { key, id, ...part, signal });
    try {
      for (let read = await next(reader); read !== undefined; read = await next(reader)) yield read;
    } finally {
      await reader.close();
    }
  }

  /** Counts whoever takes the items among the readers of a stream. */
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
    const { clock, nodeId, standsInFor } = this.#deps;
    for (const { id, state, nodeId: last } of this.#tails.all()) {
      if (state === 'live' || (last !== nodeId && !standsInFor(last))) continue;
      const since = this.#stuck.get(id)?.since;
      if (since === undefined || clock.now() - since >= limits.streamBackpressureMilliseconds) this.#settle(id);
    }
    this.#cancelSweep = clock.after(limits.streamSweepMilliseconds, () => this.#sweep());
  }

  /** Never rejects. */
  #settle(id: string): void {
    if (this.#settling.has(id) || this.#leaving.signal.aborted) return;
    const deps = {
      ...{ ...this.#deps, catalog: this.#catalog },
      bytesOf: (stream: Pick<StreamRow, 'key' | 'id'>, signal: AbortSignal) =>
        this.#read(stream, { start: 0 }, signal, (reader) => reader.bytes()),
    };
    this.#stuck.delete(id);
    const settling = settleStream(deps, id, this.#leaving.signal)
      .catch((error: unknown) => {
        if (this.#leaving.signal.aborted) return;
        const hasNoRoom = error instanceof CairnError && (error.code === 'no_space' || error.code === 'too_large');
        if (hasNoRoom) this.#stuck.set(id, { since: this.#deps.clock.now(), error });
        this.#deps.onFailed(error);
      })
      .finally(() => this.#settling.delete(id));
    this.#settling.set(id, settling);
  }
}
