// The catalog of streams, with the transactions that create, stop and remove them.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import { isSameWriter, type Writer } from '../../base/names/writer.js';
import { type Random, uniqueName } from '../../base/random.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import { absent, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyRange, KeyValue, KvStore, Operation } from '../../meta/kv.js';
import { type ListedRows, namespaceRanges, readRows, withinRanges } from '../../meta/within-ranges.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import { addedRate } from './bit-rate.js';
import {
  decodeStream,
  decodeTail,
  encodeStream,
  encodeTail,
  type StreamRow,
  type StreamTail,
  streamKeys,
} from './stream-rows.js';
import { type KnownTail, tailUnchanged } from './stream-tails.js';

/** Longest stream key, in UTF-8. */
const streamKeyBytesMax = 1024;
/** Longest name by which a publisher identifies itself. */
const publisherNameBytesMax = 64;

export interface StreamCatalogDeps {
  readonly kv: KvStore;
  readonly retention: Retention;
  readonly clock: Clock;
  readonly random: Random;
  readonly nodeId: string;
  readonly rules: WriteRules;
  /** Returns an operation that broadcasts the start or stop of a stream when its transaction commits. */
  announce(change: 'started' | 'stopped', key: string): Operation;
}

export interface OpenStreamOptions {
  /** Requires the existing stream with this id, and never creates one. */
  readonly id?: string | undefined;
  readonly contentType?: string | undefined;
  readonly writer?: Writer | undefined;
}

export interface PublishOptions extends OpenStreamOptions {
  /** The publisher's self-chosen name. With `id`, resuming throws `conflict` if another client has written since. */
  readonly publisher?: string | undefined;
}

/** What a publisher expects of the stream that it ends. */
export type StopOptions = Pick<PublishOptions, 'id' | 'publisher'>;

export interface StreamFilter extends Within {
  /** Only the keys that start with this text. */
  readonly prefix?: string | undefined;
}

export class StreamCatalog {
  constructor(private readonly deps: StreamCatalogDeps) {}

  async read(key: string): Promise<StreamRow | undefined> {
    const item = await this.deps.kv.get(streamKeys.stream(key));
    return item && decodeStream(item.value);
  }

  /** Returns undefined if the stream is settled or deleted. */
  async readTail(id: string): Promise<KnownTail | undefined> {
    const item = await this.deps.kv.get(streamKeys.tail(id));
    return item && { tail: decodeTail(item.value), revision: item.revision };
  }

  /**
   * Returns the tail of the live stream under `key`, creating the stream if there is none. Throws `already_exists` if
   * the stream has ended. With `id`, throws `not_found` for a missing stream and `failed_precondition` for an ended
   * one. `checkNew` runs before a creation, so that a write that would fail leaves no empty stream.
   */
  open(key: string, options: OpenStreamOptions, checkNew: () => Promise<void>): Promise<KnownTail> {
    return this.#open(key, options, async (known) => known, checkNew);
  }

  /** Like `open`, but also fences off the previous publisher. A publisher without a name gets one in the returned tail. */
  takeOver(key: string, options: PublishOptions): Promise<KnownTail> {
    const { id, publisher } = options;
    if (publisher !== undefined && Buffer.byteLength(publisher) > publisherNameBytesMax) {
      const most = publisherNameBytesMax;
      throw new CairnError('invalid_argument', `publisher name must be at most ${most} bytes`);
    }
    const name = publisher ?? uniqueName(this.deps.random);
    return this.#open(key, { ...options, publisher: name }, (known) => {
      if (id !== undefined && publisher !== undefined && known.tail.publisher !== publisher) throw takenOver(key);
      return this.claim(known, name);
    });
  }

  /** `claim` is called only for an existing stream. */
  #open(
    key: string,
    options: PublishOptions,
    claim: (known: KnownTail) => Promise<KnownTail | undefined>,
    checkNew?: () => Promise<void>,
  ): Promise<KnownTail> {
    checkStreamKey(key);
    return untilCommitted(this.deps, async () => {
      const item = await this.deps.kv.get(streamKeys.stream(key));
      const row = item && decodeStream(item.value);
      if (options.id !== undefined && row?.id !== options.id) throw noStream(key);
      if (row === undefined) {
        await checkNew?.();
        return this.deps.rules.charge(key, rowCost(0), () => this.#begin(key, options));
      }
      if (row.over === undefined) {
        const isSecondWriter = row.soleWriter !== undefined && !isSameWriter(row.soleWriter, options.writer);
        if (isSecondWriter && !(await this.#clearSoleWriter(item!))) return undefined;
        const known = await this.readTail(row.id);
        return known && claim(known);
      }
      const name = JSON.stringify(key);
      if (options.id !== undefined) throw new CairnError('failed_precondition', `stream ${name} has ended`);
      throw new CairnError('already_exists', `stream ${name} exists and has ended: delete it or use another key`);
    });
  }

  /** Returns false if the stream's row has changed. */
  async #clearSoleWriter(item: KeyValue): Promise<boolean> {
    const value = encodeStream({ ...decodeStream(item.value), soleWriter: undefined });
    const success: Operation[] = [{ kind: 'put', key: item.key, value }];
    return (await this.deps.kv.txn({ compares: [unchanged(item.key, item)], success })).succeeded;
  }

  /** Replaces the stream's publisher. Returns undefined if the tail has changed. */
  async claim(known: KnownTail, publisher: string | undefined): Promise<KnownTail | undefined> {
    const { kv, clock, nodeId } = this.deps;
    const changedAt = Math.max(clock.now(), known.tail.changedAt);
    const tail = { ...known.tail, nodeId, publisher, changedAt, bitRate: addedRate(known.tail, changedAt, 0) };
    const success: Operation[] = [{ kind: 'put', key: streamKeys.tail(tail.id), value: encodeTail(tail) }];
    const { succeeded, revision } = await kv.txn({ compares: [tailUnchanged(known)], success });
    return succeeded ? { tail, revision } : undefined;
  }

  /**
   * Ends the stream if it is live. Throws `not_found`. A publisher passes the stream's id and its own name, and gets
   * `conflict` if the key has been reused or another client has taken over.
   */
  stop(key: string, { id, publisher }: StopOptions = {}): Promise<StreamRow> {
    const { kv, clock, nodeId, announce } = this.deps;
    return untilCommitted(this.deps, async () => {
      const item = await kv.get(streamKeys.stream(key));
      if (item === undefined) throw noStream(key);
      const row = decodeStream(item.value);
      if (id !== undefined && id !== row.id) throw takenOver(key);
      if (row.over !== undefined) return row;
      const known = await this.readTail(row.id);
      if (known === undefined) return undefined;
      if (publisher !== undefined && publisher !== known.tail.publisher) throw takenOver(key);
      const over = { ...row, over: { at: Math.max(clock.now(), row.startedAt), size: known.tail.end } };
      const tail: StreamTail = { ...known.tail, state: 'over', nodeId };
      const { succeeded } = await kv.txn({
        compares: [unchanged(item.key, item), tailUnchanged(known)],
        success: [
          { kind: 'put', key: item.key, value: encodeStream(over) },
          { kind: 'put', key: streamKeys.tail(row.id), value: encodeTail(tail) },
          announce('stopped', key),
        ],
      });
      return succeeded ? over : undefined;
    });
  }

  /**
   * Removes the stream and returns its id. Its pieces are deleted later. Throws `not_found`, and `conflict` if
   * `changedAt` is given and is not the time of its last change.
   */
  async remove(key: string, changedAt?: number): Promise<string> {
    const { kv, nodeId, retention, announce } = this.deps;
    const { id, blob } = await untilCommitted(this.deps, async () => {
      const item = await kv.get(streamKeys.stream(key));
      if (item === undefined) throw noStream(key);
      const row = decodeStream(item.value);
      const tail = await kv.get(streamKeys.tail(row.id));
      const before = tail === undefined ? emptyTail(row, nodeId) : decodeTail(tail.value);
      if (changedAt !== undefined && changedAt !== lastChangeOf(row, before))
        throw new CairnError('conflict', `stream ${JSON.stringify(key)} has changed`);
      const value = encodeTail({ ...before, state: 'removed', nodeId });
      const { succeeded } = await kv.txn({
        compares: [unchanged(item.key, item), unchanged(streamKeys.tail(row.id), tail)],
        success: [
          { kind: 'delete', range: { start: item.key } },
          { kind: 'put', key: streamKeys.tail(row.id), value },
          ...(row.over === undefined ? [announce('stopped', key)] : []),
        ],
      });
      if (succeeded) this.deps.rules.onFreed?.(key, rowCost(Math.max(before.end, row.over?.size ?? 0)));
      return succeeded ? row : undefined;
    });
    if (blob !== undefined) {
      retention.release({
        async mark(marks) {
          marks.add(blob);
          return true;
        },
      });
    }
    return id;
  }

  /** Sorted by key. */
  async list({
    after,
    limit,
    within,
    prefix = '',
  }: StreamFilter & { readonly after?: string | undefined; readonly limit: number }): Promise<StreamRow[]> {
    const last = after === undefined ? undefined : streamKeys.stream(after);
    const items = await readRows(this.#rows(within), keysWith(prefix), { after: last, limit });
    return items.map(({ value }) => decodeStream(value));
  }

  async count({ within, prefix = '' }: StreamFilter = {}): Promise<number> {
    return this.#rows(within).count(keysWith(prefix));
  }

  #rows(within: Within['within']): ListedRows {
    return withinRanges(
      this.deps.kv,
      within?.flatMap((namespace) => namespaceRanges(streamKeys.stream, namespace)),
    );
  }

  async #begin(key: string, { contentType = '', publisher, writer }: PublishOptions): Promise<KnownTail | undefined> {
    checkContentType(contentType);
    const { kv, clock, random, nodeId, announce } = this.deps;
    const row = { key, id: uniqueName(random), contentType, startedAt: clock.now(), soleWriter: writer };
    const tail = { ...emptyTail(row, nodeId), publisher };
    const { succeeded, revision } = await kv.txn({
      compares: [absent(streamKeys.stream(key))],
      success: [
        { kind: 'put', key: streamKeys.stream(key), value: encodeStream(row) },
        { kind: 'put', key: streamKeys.tail(row.id), value: encodeTail(tail) },
        announce('started', key),
      ],
    });
    return succeeded ? { tail, revision } : undefined;
  }
}

function emptyTail({ key, id, startedAt }: StreamRow, nodeId: string): StreamTail {
  return { key, id, state: 'live', end: 0, nodeId, changedAt: startedAt, bitRate: 0, runs: [] };
}

/** When the stream was last opened for writing, written or stopped. */
export function lastChangeOf({ over, startedAt }: StreamRow, tail: StreamTail | undefined): number {
  return over?.at ?? tail?.changedAt ?? startedAt;
}

function keysWith(prefix: string): KeyRange {
  if (prefix !== '') checkStreamKey(prefix);
  return prefixRange(streamKeys.stream(prefix));
}

export function noStream(key: string): CairnError {
  return new CairnError('not_found', `stream ${JSON.stringify(key)} not found`);
}

export function takenOver(key: string): CairnError {
  return new CairnError(
    'conflict',
    `stream ${JSON.stringify(key)} was stopped, deleted or taken over by another publisher`,
  );
}

function checkStreamKey(key: string): void {
  const bytes = Buffer.byteLength(key);
  if (key === '' || /[\p{Cc}\p{Cs}]/u.test(key)) {
    throw new CairnError('invalid_argument', 'stream key must be non-empty text without control characters');
  }
  if (bytes <= streamKeyBytesMax) return;
  throw new CairnError('invalid_argument', `stream key must be at most ${streamKeyBytesMax} bytes, got ${bytes}`);
}

function checkContentType(contentType: string): void {
  if (/^[\x20-\x7e]{0,255}$/.test(contentType)) return;
  throw new CairnError('invalid_argument', 'content type must be at most 255 printable ASCII characters');
}
