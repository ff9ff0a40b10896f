// An append-only write-ahead log: a directory of segment files `<16 hex digits>.log`, with one writer and any number of
// readers. Every later open replays the acknowledged records in order, until their segment is removed. An
// unacknowledged record may be replayed after a crash, whole or not at all. The caller must ensure that only one
// process has the log open.

import type { Clock } from '../../base/clock.js';
import { assert, CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { FileWatch } from '../../base/monitoring/file-watch.js';
import { withBuffer } from '../../base/node/buffers.js';
import { descriptorsFor } from '../../base/node/descriptor-limit.js';
import type { Random } from '../../base/random.js';
import type { ByteRange } from '../../base/range.js';
import type { Durability } from '../../base/store/blob-store.js';
import type { AppendObserver } from './append-batch.js';
import { Appender } from './appender.js';
import { FilePool } from './file-pool.js';
import type { FileSystem } from './file-system.js';
import { fillNow } from './read-promptly.js';
import type { LogPosition, NewRecord, RecordPlace, ScannedRecord } from './record.js';
import { RecordReader } from './record-reader.js';
import { recoverLog } from './recovery.js';
import { type DamagedStretch, type ScanReport, scanSealed } from './scanner.js';
import { type Segment, type SegmentInfo, segmentFileName } from './segment.js';

export type { AppendObserver } from './append-batch.js';
export type { RecordReader } from './record-reader.js';

export interface LogDeps {
  readonly fs: FileSystem;
  readonly directory: string;
  /** 'memory': a record is acknowledged when it is written; `sync` makes it durable. */
  readonly durability: Durability;
  /** A segment that has reached this size takes no further record. */
  readonly segmentBytesTarget: number;
  /** Idle segments beyond this number are closed. Default: a share of the process's limit. */
  readonly openSegmentsCountMax?: number;
  /** If set, a failed record also fails all records queued after it, so the log has no gaps. */
  readonly isSequence?: boolean;
  /** Everything before this position was once durable, so damage there is not treated as a torn tail. */
  readonly durableTo?: LogPosition | undefined;
  readonly random: Random;
  readonly clock: Clock;
  /** Called once, when a sync has failed and the log takes no more appends. */
  readonly onSyncFailure?: (error: CairnError) => void;
  /** Called with the id of each segment that has been removed. */
  readonly onRemoved?: (segment: number) => void;
  /** Called for every damaged run of bytes that an open or a scan had to skip. If it throws, they fail. */
  readonly onDamage?: (stretch: DamagedStretch) => void;
  /** Gets a check that the segments are still at their paths. */
  readonly watch?: Pick<FileWatch, 'add'> | undefined;
  /** Called after each group commit in 'disk' durability. */
  readonly onCommitted?: ((end: LogPosition) => void) | undefined;
}

export class Log {
  readonly #deps: LogDeps;
  readonly #segments: Map<number, Segment>;
  readonly #appender: Appender;
  /** Segments whose files this log has begun to remove. */
  readonly #removing = new Set<number>();
  readonly #stopWatching: (() => void) | undefined;
  #closing: Promise<void> | undefined;

  private constructor(deps: LogDeps, segments: Map<number, Segment>, appender: Appender) {
    this.#deps = deps;
    this.#segments = segments;
    this.#appender = appender;
    this.#stopWatching = deps.watch?.add(() => this.#findDisplaced());
  }

  /**
   * Opens the log for appends, after it has passed every record at or after `from` (undefined: all) to
   * `visit`, in log order, one at a time. `from` must be byte 0 of segment 0, the `end` of an earlier
   * session or the place of a record. Fails with `out_of_range` when the log ends before `from`.
   */
  static async open(
    deps: LogDeps,
    from: LogPosition | undefined,
    visit: (record: ScannedRecord) => void | Promise<void>,
  ): Promise<Log> {
    const { fs, directory, durableTo, onDamage = () => {}, onSyncFailure = () => {} } = deps;
    await fs.makeDirectory(directory);
    const pool = new FilePool(fs, deps.openSegmentsCountMax ?? descriptorsFor('segments'));
    const recovered = await recoverLog({ fs, pool, directory, durableTo, onDamage }, from, visit);
    const { segments } = recovered;
    return new Log(deps, segments, new Appender({ ...deps, onSyncFailure, segments, pool }, recovered));
  }

  /**
   * Enqueues synchronously, so call order is log order. When the record is durable (in 'memory' mode: written), calls
   * `onDurable` synchronously in log order, then resolves. The caller's bytes must not change until then. A rejected
   * record is never replayed, unless the machine stops before the log is used again, or `onDurable` threw the error.
   * Fails with `too_large`, `no_space`, `overloaded`, `unavailable` when closed, or `storage` for other disk errors.
   */
  append(record: NewRecord, onDurable: (place: RecordPlace) => void): Promise<void> {
    return this.#appender.append(record, onDurable);
  }

  /**
   * Like `append`, but with an observer instead of a promise, for bulk writes. One of its methods is called later,
   * once, in log order, with `index`. If this call throws, the observer is not called.
   */
  enqueue(record: NewRecord, observer: AppendObserver, index: number): void {
    this.#appender.enqueue(record, observer, index);
  }

  /** Backpressure: await this before `append` or `enqueue`. */
  waitForSpace(): Promise<void> {
    return this.#appender.waitForSpace();
  }

  /** All records before it are written, and their `onDurable` was called. Byte 0 of segment 0 as long as there is no segment. */
  get end(): LogPosition {
    return this.#appender.end;
  }

  /** Whether the bytes of a failed write could not be removed, so that a restart now might replay rejected records. */
  get hasRejectedTail(): boolean {
    return this.#appender.hasRejectedTail;
  }

  /** In 'memory' mode: makes everything before `end` durable. In 'disk' mode it already is. */
  sync(): Promise<void> {
    return this.#appender.sync();
  }

  /** In ascending order of id. */
  segments(): readonly SegmentInfo[] {
    return Array.from(this.#segments.values(), (segment) => segment.info);
  }

  get largestSegmentBytes(): number {
    let bytes = 0;
    for (const { end } of this.#segments.values()) bytes = Math.max(bytes, end);
    return bytes;
  }

  segment(id: number): SegmentInfo | undefined {
    return this.#segments.get(id)?.info;
  }

  /** The descriptor of each open segment, for `SegmentFiles` in another thread. They stay open until their removal. */
  descriptors(): Map<number, number> {
    const open = [...this.#segments.values()].filter(({ file }) => file.fd >= 0);
    for (const { file } of open) file.pin();
    return new Map(open.map(({ id, file }) => [id, file.fd]));
  }

  /**
   * Opens one record and pins its segment synchronously. `lengthHint` is the size of the first read; pass the record's
   * length if known, so that a small record costs one read. Fails with `not_found` if the segment was removed, or
   * `corrupt` if the head fails its checksum. For `ahead`, see `RecordReader.open`.
   */
  async openRecord(at: LogPosition, lengthHint: number, ahead?: ByteRange): Promise<RecordReader> {
    const segment = this.#pin(at.segment);
    return RecordReader.open(segment, at.offset, lengthHint, ahead);
  }

  /** A synchronous `openRecord` for small records in the page cache. Undefined, also on error, if it cannot be used. */
  openRecordNow(at: LogPosition, lengthHint: number, scratch?: Uint8Array): RecordReader | undefined {
    const segment = this.#segments.get(at.segment);
    return segment && RecordReader.openNow(segment, at.offset, lengthHint, scratch);
  }

  /** Reads unverified bytes synchronously, for a caller that has their checksums. Returns whether it has filled the target. */
  fillNow(segment: number, target: Uint8Array, position: number): boolean {
    const file = this.#segments.get(segment)?.file;
    return file !== undefined && fillNow(file, target, position);
  }

  /** Visits all records of a sealed segment in order. Damaged stretches are skipped to the next valid record. */
  async scan(id: number, visit: (record: ScannedRecord) => void | Promise<void>): Promise<ScanReport> {
    const segment = this.#pin(id);
    try {
      assert(segment.sealed, 'only a sealed segment is scanned');
      const { onDamage = () => {} } = this.#deps;
      return await withBuffer(storeLimits.scanWindowBytes, (buffer) =>
        scanSealed(segment, 0, visit, onDamage, { buffer }),
      );
    } finally {
      await segment.release();
    }
  }

  /** Begins a new segment with the next append, so that the current one becomes sealed. */
  roll(): void {
    this.#appender.roll();
  }

  /** Like `roll`, but starts the new segment immediately. On a full disk, the next append tries again. */
  seal(): Promise<void> {
    return this.#appender.seal();
  }

  /**
   * Like `seal`, for a log that has lost its end. The new segment has at least this id, and does not record where the
   * previous one ends. So the lost files can be put back beside it.
   */
  detach(nextSegment: number): Promise<void> {
    return this.#appender.detach(nextSegment);
  }

  /** Durably removes a sealed segment; open readers keep it. After a failure it may remain, or return on restart. */
  async remove(id: number): Promise<void> {
    this.#appender.refuseWhenStopped();
    const segment = this.#segments.get(id);
    if (segment === undefined) throw notFound(id);
    assert(segment.sealed, 'only a sealed segment is removed');
    // Open readers need the file's descriptor, which no path can give them afterwards.
    await segment.file.keepOpen();
    // Only this segment's header records where the previous one ends, so truncate that one's file first.
    const previous = this.#segments.get(segment.header?.previousSegment ?? 0);
    if (previous !== undefined) await this.#appender.cut(previous);
    this.#removing.add(id);
    await this.#deps.fs.remove(segment.file.path);
    await this.#appender.syncDirectory();
    this.#removing.delete(id);
    if (!this.#segments.delete(id)) return;
    this.#deps.onRemoved?.(id);
    await segment.release();
  }

  /** Waits for appends in flight and makes them durable. Later calls fail; open records stay readable. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#stopWatching?.();
    try {
      await this.#appender.close();
    } finally {
      const segments = [...this.#segments.values()];
      this.#segments.clear();
      await Promise.all(segments.map((segment) => segment.release()));
    }
  }

  /** One listing covers all segments. The last is also compared with its open file, to detect a copy in its place. */
  async #findDisplaced(): Promise<string | undefined> {
    const segments = [...this.#segments.values()];
    const last = segments.at(-1);
    if (last === undefined) return undefined;
    last.acquire();
    const isLastAtPath = await last.file.isAtPath().finally(() => last.release());
    const names = new Set(await this.#deps.fs.list(this.#deps.directory));
    const isInPlace = ({ id }: Segment) => names.has(segmentFileName(id)) && (id !== last.id || isLastAtPath);
    const isWanted = ({ id }: Segment) => this.#segments.has(id) && !this.#removing.has(id);
    return segments.find((segment) => !isInPlace(segment) && isWanted(segment))?.file.path;
  }

  #pin(id: number): Segment {
    const segment = this.#segments.get(id);
    if (segment === undefined) throw notFound(id);
    segment.acquire();
    return segment;
  }
}

function notFound(id: number): CairnError {
  return new CairnError('not_found', `the log has no segment ${id}`);
}
