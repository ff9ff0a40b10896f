// The single writer of a log, with group commit. Records queue in call order, and one commit at a time takes the front
// of the queue: one write, one sync, then every acknowledgement in order. On failure:
//   - a failed write rejects its batch. Its partial bytes must never be replayed, so the file is durably truncated. If
//     that fails too, the next append starts a new segment, whose header records where this one ends;
//   - after a failed sync the disk's contents are unknown, and a retry would prove nothing, so the log refuses appends.
// A segment is durable before the next is created, and a segment's header before its first record.

import { join } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { Random } from '../../base/random.js';
import type { Durability } from '../../base/store/blob-store.js';
import { type AppendObserver, BatchEncoder, PendingAppend } from './append-batch.js';
import type { FilePool } from './file-pool.js';
import type { FileSystem } from './file-system.js';
import { checkNewRecord, type LogPosition, type NewRecord, type RecordPlace } from './record.js';
import { remakingDirectory } from './remaking-directory.js';
import { Segment, segmentFileName } from './segment.js';
import { encodeSegmentHeader, type SegmentHeader, saltBytes, segmentHeaderAreaBytes } from './segment-header.js';

/** Records per group commit, which bounds the work in one event loop turn. */
const groupCommitRecordsCountMax = 384;

export interface AppenderDeps {
  readonly fs: FileSystem;
  readonly pool: FilePool;
  readonly directory: string;
  readonly durability: Durability;
  readonly segmentBytesTarget: number;
  readonly isSequence?: boolean;
  readonly random: Random;
  readonly clock: Clock;
  readonly onSyncFailure: (error: CairnError) => void;
  readonly onCommitted?: ((end: LogPosition) => void) | undefined;
  /** New segments are added at the end. */
  readonly segments: Map<number, Segment>;
}

export interface AppendStart {
  readonly last: Segment | undefined;
  readonly continues: boolean;
  readonly nextSegment: number;
}

export class Appender {
  #current: Segment | undefined;
  #end: LogPosition;
  #nextSegment: number;
  #rollsNext: boolean;
  #hasRejectedTail = false;
  /** The next segment's header must not record the end of the current one. */
  #isDetached = false;
  readonly #encoder = new BatchEncoder();
  #queue: PendingAppend[] = [];
  #queuedBytes = 0;
  #waiting: (() => void)[] = [];
  /** Set while the next group of `#waiting` is scheduled to be admitted. */
  #isAdmitting = false;
  #running = false;
  #idle: (() => void)[] = [];
  /** The callers of `seal`, which wait for a commit that begins after their call. */
  readonly #sealing: (() => void)[] = [];
  /** Resolves when no sync of the current segment runs. */
  #syncing: Promise<void> = Promise.resolve();
  #syncFailure: CairnError | undefined;
  #closed = false;

  constructor(
    private readonly deps: AppenderDeps,
    start: AppendStart,
  ) {
    this.#current = start.last;
    this.#end = { segment: start.last?.id ?? 0, offset: start.last?.end ?? 0 };
    // All records of a segment have the durability that its header names.
    this.#rollsNext = !start.continues || start.last?.header?.durability !== deps.durability;
    this.#nextSegment = start.nextSegment;
  }

  get end(): LogPosition {
    return this.#end;
  }

  get hasRejectedTail(): boolean {
    return this.#hasRejectedTail;
  }

  append(record: NewRecord, onDurable: (place: RecordPlace) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const durable = (_index: number, place: RecordPlace) => {
        onDurable(place);
        resolve();
      };
      this.enqueue(record, { durable, failed: (_index, error) => reject(error) }, 0);
    });
  }

  /** Throws if it refuses the record. Otherwise it notifies the observer later, exactly once. */
  enqueue(record: NewRecord, observer: AppendObserver, index: number): void {
    this.refuseWhenStopped();
    checkNewRecord(record);
    if (this.#queuedBytes >= storeLimits.appendQueueBytesRefused) {
      throw new CairnError('overloaded', `the log's write queue is full (${this.#queuedBytes} bytes)`);
    }
    const pending = new PendingAppend(record, observer, index);
    this.#queue.push(pending);
    this.#queuedBytes += pending.length;
    this.#start();
  }

  waitForSpace(): Promise<void> {
    if (this.#hasSpace() && this.#waiting.length === 0) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  roll(): void {
    this.#rollsNext ||= this.#current !== undefined && !this.#current.isEmpty;
  }

  detach(nextSegment: number): Promise<void> {
    this.#nextSegment = Math.max(this.#nextSegment, nextSegment);
    this.#isDetached = true;
    this.#rollsNext = true;
    return this.seal();
  }

  async seal(): Promise<void> {
    this.refuseWhenStopped();
    this.roll();
    if (!this.#rollsNext) return;
    this.#start();
    await new Promise<void>((resolve) => this.#sealing.push(resolve));
  }

  /** Makes the current segment durable; earlier ones already are. */
  async sync(): Promise<void> {
    this.refuseWhenStopped();
    if (this.deps.durability === 'memory') await this.#syncCurrent();
  }

  async #syncCurrent(): Promise<void> {
    const segment = this.#current;
    if (segment === undefined) return;
    segment.acquire();
    try {
      await this.#syncInTurn(segment);
    } finally {
      await segment.release();
    }
  }

  /** Serializes syncs of a file: the kernel may report a write-back error to only one of two concurrent syncs. */
  async #syncInTurn({ file }: Segment): Promise<void> {
    const turn = this.#syncing.then(async () => {
      this.#refuseAfterSyncFailure();
      await this.#mustSucceed(file.sync());
    });
    this.#syncing = turn.catch(() => {});
    await turn;
  }

  /** Makes the removal of segment files durable. */
  syncDirectory(): Promise<void> {
    return this.#mustSucceed(this.deps.fs.syncDirectory(this.deps.directory));
  }

  /** Durably truncates a sealed segment's file to its end. An earlier truncation may not have been durable. */
  async cut(segment: Segment): Promise<void> {
    const file = await this.deps.fs.open(segment.file.path, 'write');
    if (file === undefined) return;
    try {
      await file.truncate(Math.min(await file.size(), segment.end));
      await this.#mustSucceed(file.sync());
    } finally {
      await file.close();
    }
  }

  refuseWhenStopped(): void {
    if (this.#closed) throw new CairnError('unavailable', 'the log is closed');
    this.#refuseAfterSyncFailure();
  }

  /** Refuses further appends, waits for those in flight and makes them durable. */
  async close(): Promise<void> {
    this.#closed = true;
    if (this.#running) await new Promise<void>((resolve) => this.#idle.push(resolve));
    if (this.#syncFailure === undefined) await this.#syncCurrent();
  }

  #refuseAfterSyncFailure(): void {
    if (this.#syncFailure === undefined) return;
    throw new CairnError('storage', 'the log refuses writes after a failed sync', { cause: this.#syncFailure });
  }

  #hasSpace(): boolean {
    return this.#queuedBytes < storeLimits.appendQueueBytesMax || this.#syncFailure !== undefined;
  }

  /** The commit begins after this turn of the event loop, so that it takes all records that are appended in this turn. */
  #start(): void {
    if (this.#running) return;
    this.#running = true;
    setImmediate(() => void this.#run());
  }

  async #run(): Promise<void> {
    const sealing = this.#sealing.splice(0);
    await this.#commit();
    for (const resolve of sealing) resolve();
    this.#admit();
    this.#running = false;
    if (this.#queue.length > 0 || this.#sealing.length > 0) this.#start();
    else for (const resolve of this.#idle.splice(0)) resolve();
  }

  /** Admits a few waiters per turn of the event loop, so that their records count before more are admitted. */
  #admit(): void {
    if (this.#isAdmitting || !this.#hasSpace()) return;
    for (const resolve of this.#waiting.splice(0, storeLimits.appendersWokenCountMax)) resolve();
    if (this.#waiting.length === 0) return;
    this.#isAdmitting = true;
    setImmediate(() => {
      this.#isAdmitting = false;
      this.#admit();
    });
  }

  async #commit(): Promise<void> {
    const current = this.#current;
    const rolls = current === undefined || this.#rollsNext || current.end >= this.deps.segmentBytesTarget;
    const { batch, bytes } = this.#takeBatch(rolls ? segmentHeaderAreaBytes : current.end);
    let segment: Segment;
    try {
      segment = rolls ? await this.#beginSegment() : current;
      await this.#write(segment, batch);
      if (this.deps.durability === 'disk') await this.#mustSucceed(segment.file.sync());
      this.#refuseAfterSyncFailure();
    } catch (error) {
      for (const { observer, index } of batch) observer.failed(index, error);
      if (this.deps.isSequence) this.#refuseQueued(error);
      return;
    }
    this.#acknowledge(segment, batch, bytes);
    if (this.deps.durability === 'disk') this.deps.onCommitted?.(this.#end);
  }

  /** Takes records from the front of the queue until the commit or the segment is full, but always at least one. */
  #takeBatch(start: number): { batch: PendingAppend[]; bytes: number } {
    const bytesMax = Math.min(storeLimits.groupCommitBytesMax, this.deps.segmentBytesTarget - start);
    let count = 0;
    let bytes = 0;
    for (const { length } of this.#queue) {
      if (count === groupCommitRecordsCountMax) break;
      if (count > 0 && (bytes >= bytesMax || bytes + length > storeLimits.groupCommitBytesMax)) break;
      bytes += length;
      count++;
    }
    this.#queuedBytes -= bytes;
    return { batch: this.#queue.splice(0, count), bytes };
  }

  async #write(segment: Segment, batch: readonly PendingAppend[]): Promise<void> {
    assert(segment.saltChecksum !== undefined, 'a segment that takes records has a header');
    try {
      await segment.file.write(this.#encoder.encode(batch, segment, segment.saltChecksum), segment.end);
    } catch (error) {
      await this.#takeBack(segment);
      throw error;
    }
  }

  async #takeBack(segment: Segment): Promise<void> {
    this.#rollsNext = true;
    try {
      await segment.file.truncate(segment.end);
    } catch {
      this.#hasRejectedTail = true;
      return;
    }
    await this.#syncInTurn(segment);
    this.#rollsNext = false;
  }

  #acknowledge(segment: Segment, batch: readonly PendingAppend[], bytes: number): void {
    let offset = segment.end;
    segment.end += bytes;
    for (const { observer, index, length } of batch) {
      try {
        observer.durable(index, { segment: segment.id, offset, length });
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        observer.failed(index, error);
      }
      offset += length;
    }
    this.#end = { segment: segment.id, offset };
  }

  async #beginSegment(): Promise<Segment> {
    const { fs, directory, durability, random, clock, segments } = this.deps;
    const previous = this.#current;
    if (previous !== undefined) {
      await this.#syncInTurn(previous);
    }
    const id = this.#nextSegment++;
    const ended = this.#isDetached ? undefined : previous;
    const header: SegmentHeader = {
      segment: id,
      salt: random.bytes(saltBytes),
      previousSegment: ended?.id ?? 0,
      previousEnd: ended?.end ?? 0,
      durability,
      created: clock.now(),
    };
    const path = join(directory, segmentFileName(id));
    const file = await remakingDirectory(fs, directory, () => fs.create(path));
    try {
      await file.write([encodeSegmentHeader(header)], 0);
      await this.#mustSucceed(file.sync());
      await this.#mustSucceed(fs.syncDirectory(directory));
    } catch (error) {
      // If the file remains, it has no records and perhaps no valid header; recovery handles both.
      await file.close().catch(() => {});
      await fs.remove(path).catch(() => {});
      throw error;
    }
    const segment = new Segment(id, this.deps.pool.add(file, true), header, segmentHeaderAreaBytes, false);
    if (previous !== undefined) previous.sealed = true;
    previous?.file.unpin();
    segments.set(id, segment);
    this.#current = segment;
    this.#rollsNext = false;
    this.#hasRejectedTail = false;
    this.#isDetached = false;
    return segment;
  }

  /** Awaits a sync. If it fails, the log refuses all further appends. */
  async #mustSucceed(sync: Promise<void>): Promise<void> {
    try {
      await sync;
    } catch (error) {
      // No descriptor was left to open the directory with, so no sync was tried.
      if (errorCode(error) === 'overloaded') throw error;
      const failure = new CairnError('storage', 'a sync of the log failed', { cause: error });
      if (this.#syncFailure === undefined) {
        this.#syncFailure = failure;
        this.#refuseQueued(failure);
        this.deps.onSyncFailure(failure);
      }
      throw failure;
    }
  }

  #refuseQueued(error: unknown): void {
    const queue = this.#queue.splice(0);
    this.#queuedBytes = 0;
    for (const { observer, index } of queue) observer.failed(index, error);
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}
