// Log compaction: reclaims the space of dead records. When enough of a sealed segment is dead, the compactor appends
// its live records to the log, updates their rows, and removes the segment. These records are live:
//   - a blob record that a row points to;
//   - a tombstone, while an older segment may hold a record of its blob. It is dropped from the oldest segment, or once
//     the blob is stored again. So that tombstones do not pile up, they also trigger compaction of the oldest segment;
//   - a quarantine record, while the blob's row points to the copy that it marks.
// Checking liveness and queueing the copy do not yield, so no other change to the blob can come between. Damaged blobs
// are not moved, and their segments stay: the copy could follow a concurrent repair in the log and replace it.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { allDone } from '../../base/async/all-done.js';
import { type BlobHash, formatHash } from '../../base/digest.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import type { Quota } from '../../base/store/quota.js';
import { mib } from '../../base/units.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Log } from '../../lib/log/log.js';
import type { LogPosition, NewRecord, ScannedRecord } from '../../lib/log/record.js';
import type { SegmentInfo } from '../../lib/log/segment.js';
import { segmentHeaderAreaBytes } from '../../lib/log/segment-header.js';
import { type MeasuredSegment, planCompaction, planForCache, usualCopiedFraction } from './compaction-plan.js';
import type { LogLoss } from './log-loss.js';
import {
  type BlobRecord,
  decodeBlobRecord,
  largeBlobRecord,
  type PlacedBlob,
  quarantineRecord,
  quarantineRecordBytes,
  rowOf,
  tombstoneRecord,
  tombstoneRecordBytes,
} from './rows/blob-records.js';
import type { Catalog } from './rows/catalog.js';
import type { CommitQueue } from './writes/commit-queue.js';

/** Copies may use at most this fraction of the free space, which leaves some for other writes. */
const copiedFractionMax = 0.75;
/** The oldest segment is compacted when tombstones exceed this fraction of the bytes of live blob records. */
const tombstoneFractionMax = 0.25;
/** Concurrent appends during compaction, and their payloads. */
const compactionAppendsMax = 256;
const compactionAppendBytesMax = 2 * mib;
/** A store compacts a settled segment if that frees this many times `gainBytesMin`: usually 4 MiB. */
const settledGainFactor = 64;
/** The smallest segment that is sealed for its cold records, which bounds the number of segments. */
const coldSegmentBytesMin = 16 * mib;

export interface CompactorDeps {
  readonly log: Log;
  readonly catalog: Catalog;
  readonly commits: CommitQueue;
  readonly reserve: DiskReserve;
  readonly quota?: Quota | undefined;
  /** The minimum gain that justifies compacting a segment when space is scarce. */
  readonly gainBytesMin: number;
  /** While a loss is pending, all segments stay: their tombstones apply to the segments that may be put back. */
  readonly loss: Pick<LogLoss, 'pending'>;
  /** The segments in which recovery skipped damage. They come first, so that no later start finds that loss again. */
  readonly damagedSegments: ReadonlySet<number>;
}

export class Compactor {
  /** Segments with live records beside damage, skipped until they have fewer live bytes than this. 0 if unreadable. */
  readonly #damaged = new Map<number, number>();
  /** The segments with dead space, as of the last choice. */
  #seen = new Map<number, MeasuredSegment>();
  #scannedCount = 0;
  #stopped = false;

  constructor(private readonly deps: CompactorDeps) {}

  /** Finishes the current record and starts no other. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * The space that should stay available for compaction. A cache can evict until a segment is cheap to copy. A store must
   * be able to copy any segment, or deleting a file on a full disk would free nothing.
   */
  get copiedBytes(): number {
    const largest = this.deps.log.segments().reduce((most, { bytes }) => Math.max(most, bytes), 0);
    return Math.ceil(this.deps.quota ? usualCopiedFraction * largest : largest / copiedFractionMax);
  }

  /** Whether a sealed segment has no blob left, so that compacting it costs next to nothing. */
  get hasEmptySegment(): boolean {
    const { usage } = this.deps.catalog;
    return this.#measure().some((each) => each.sealed && usage.blobBytes(each.id) === 0 && this.#isGainful(each));
  }

  /** The bytes that the compactions of a crowded cache would free now. */
  get reclaimableBytes(): number {
    const segments = this.#measure();
    const plan = planForCache(
      segments.filter((segment) => this.#isGainful(segment)),
      segments,
    );
    return plan.reduce((sum, { gainBytes }) => sum + gainBytes, 0);
  }

  #measure(): MeasuredSegment[] {
    const { log, catalog } = this.deps;
    return log
      .segments()
      .map((segment) => ({ ...segment, gainBytes: segment.bytes - catalog.usage.liveBytes(segment.id) }));
  }

  #isGainful({ id, gainBytes }: MeasuredSegment): boolean {
    return !this.#isSkipped(id) && gainBytes - segmentHeaderAreaBytes >= this.deps.gainBytesMin;
  }

  #isSkipped(segment: number): boolean {
    return this.deps.catalog.usage.blobBytes(segment) >= (this.#damaged.get(segment) ?? Number.POSITIVE_INFINITY);
  }

  /** Whether writers may be waiting for compaction to free space. */
  async isSpaceScarce(): Promise<boolean> {
    return this.deps.quota?.isCrowded === true || (await this.deps.reserve.freeSpace()).isScarce;
  }

  /**
   * Compacts the segment with the largest dead fraction, if worthwhile and the copies fit. Returns its id. A thorough
   * call accepts a smaller gain, and the active segment.
   */
  async compactOne(isThorough = false): Promise<number | undefined> {
    const { log, catalog, reserve } = this.deps;
    if (this.#stopped || this.deps.loss.pending !== undefined) return undefined;
    const { freeBytes, allBytes, isScarce } = await reserve.freeSpace();
    const segment = this.#choose(isScarce, isThorough, copiedFractionMax * allBytes);
    if (segment === undefined || this.#stopped) return undefined;
    if (!segment.sealed) await log.seal();
    const needsReserve = reserve.isFull || catalog.usage.liveBytes(segment.id) > copiedFractionMax * freeBytes;
    const compact = async () =>
      log.segments().some(({ id, sealed }) => id === segment.id && sealed) && this.compact(segment.id);
    return (await (needsReserve ? reserve.lendFor(compact) : compact())) ? segment.id : undefined;
  }

  /** Ends a thorough round. Its copies are cold, and beside them the next dead records would not be worth compacting. */
  async sealCopies(): Promise<void> {
    const { log, reserve } = this.deps;
    const isLarge = log.segments().some(({ sealed, bytes }) => !sealed && bytes >= coldSegmentBytesMin);
    if (isLarge && !this.#stopped && !reserve.isFull) await log.seal();
  }

  #choose(isDiskScarce: boolean, isThorough: boolean, liveBytesMax: number): SegmentInfo | undefined {
    const { catalog, quota } = this.deps;
    const { usage } = catalog;
    const segments = this.#measure();
    const possible = segments.filter(({ id }) => !this.#isSkipped(id) && usage.liveBytes(id) <= liveBytesMax);
    const damaged = possible.find(({ id }) => this.deps.damagedSegments.has(id));
    if (damaged !== undefined) return damaged;
    const sealed = possible.filter(({ sealed }) => sealed);
    // When space is needed, the active segment is a candidate too.
    const gainful = possible.filter((segment) => this.#isGainful(segment));
    const plan = () => {
      if (isDiskScarce) return planCompaction(gainful, 'full-disk');
      if (quota?.isExhausted) return planCompaction(gainful, 'exhausted');
      if (isThorough) return planCompaction(gainful, 'thorough');
      return quota?.isCrowded ? planForCache(gainful, segments) : planCompaction(sealed, 'usual');
    };
    const settled = this.#findSettled(gainful);
    const best = plan()[0] ?? (quota ? undefined : planCompaction(settled, 'thorough')[0]);
    if (best !== undefined) return best;
    const tooManyTombstones = usage.tombstoneBytes > tombstoneFractionMax * usage.totalBlobBytes;
    // Tombstones are dropped only from the oldest segment; compacting another one would just move them.
    return tooManyTombstones && sealed[0] === segments[0] ? sealed[0] : undefined;
  }

  /**
   * The segments with much dead space that has not grown since the last call. The deletion of their files has probably
   * ended, so waiting would not make them cheaper.
   */
  #findSettled(segments: readonly MeasuredSegment[]): MeasuredSegment[] {
    const seen = this.#seen;
    this.#seen = new Map(segments.map((segment) => [segment.id, segment]));
    const gainBytesMin = settledGainFactor * this.deps.gainBytesMin;
    return segments.filter(({ id, gainBytes }) => gainBytes >= gainBytesMin && gainBytes === seen.get(id)?.gainBytes);
  }

  /** Moves a sealed segment's live records and removes it. False after damage, a full disk, `stop` or a racing delete. */
  async compact(segment: number): Promise<boolean> {
    const { log, catalog } = this.deps;
    await catalog.flushBeyond(segment);
    const appends = new AppendWindow();
    let hasDamage = false;
    let last: LogPosition | undefined;
    // The other records still move, so that the segment can go as soon as the damaged blobs have.
    const skipDamaged = (error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      hasDamage = true;
    };
    this.#damaged.delete(segment);
    try {
      const report = await log.scan(segment, (record) => {
        last = record.place;
        return this.#visit(record, appends)?.catch(skipDamaged);
      });
      await appends.settle();
      const leftBytes = catalog.usage.blobBytes(segment);
      if ((hasDamage || report.damagedBytes > 0) && leftBytes > 0) this.#damaged.set(segment, leftBytes);
    } catch (error) {
      await appends.settle().catch(() => {});
      const code = errorCode(error);
      if (code === 'corrupt' || code === 'storage') this.#damaged.set(segment, 0);
      if (code !== 'corrupt' && code !== 'no_space') throw error;
      return false;
    }
    if (this.#stopped || this.#damaged.has(segment)) return false;
    // In `memory` durability the copies may not have reached the disk yet.
    await catalog.makeDurable();
    // Records with a delete in flight were skipped. If that delete fails, the row points into this segment again.
    if (catalog.hasRowsIn(segment)) return false;
    // A read or a scrub may have found a loss since the segment was chosen.
    if (this.deps.loss.pending !== undefined) return false;
    assert(appends.isSettled, 'a segment is removed only after its copies are in the log');
    assert(last === undefined || catalog.hasIndexed(last), 'a segment is removed only after the index has its records');
    await log.remove(segment);
    catalog.usage.forget(segment);
    this.deps.quota?.onSpaceFreed();
    return true;
  }

  /** Most records are dead, and cost no promise. */
  #visit(record: ScannedRecord, appends: AppendWindow): Promise<void> | undefined {
    const blob = this.#stopped ? undefined : decodeBlobRecord(record);
    const isDead = blob === undefined || ('digest' in blob && !this.#pointsTo(blob.digest.hash, record.place));
    // Records are mostly read synchronously, so a long run of them would block the event loop.
    const turn = ++this.#scannedCount % storeLimits.compactionStepRecordsMax === 0 ? nextTurn() : undefined;
    return isDead ? turn : this.#move(record, blob, appends, turn);
  }

  async #move(record: ScannedRecord, blob: BlobRecord, appends: AppendWindow, turn?: Promise<void>): Promise<void> {
    await turn;
    await appends.waitForSpace();
    await this.deps.log.waitForSpace();
    if (blob.kind === 'tombstone') await this.#moveTombstone(record, blob.hash, appends);
    else if (blob.kind === 'quarantine') this.#moveQuarantine(blob.hash, blob.copy, appends);
    else await this.#moveBlob(record, blob, appends);
  }

  async #moveBlob(record: ScannedRecord, blob: PlacedBlob, appends: AppendWindow): Promise<void> {
    const { log, catalog, commits } = this.deps;
    const { hash } = blob.digest;
    const copy = await this.#readCopy(record, blob, appends.takeBuffer(record.payloadBytes));
    // The blob or key record may be being rewritten. The copy of its old record must not follow the new one in the log.
    for (let other = commits.settled(hash); other !== undefined; other = commits.settled(hash)) await other;
    if (!this.#pointsTo(hash, record.place)) return;
    if (!catalog.hasIntact(hash)) throw new CairnError('corrupt', `${formatHash(hash)} is damaged`);
    const { encoding } = catalog.find(hash)!;
    appends.add(
      log.append(copy, (place) => {
        // If the blob was deleted meanwhile, or deleted and stored again, the copy is dead, here and in a replay.
        if (this.#pointsTo(hash, record.place)) catalog.place(hash, { ...rowOf(blob, place), encoding });
      }),
    );
  }

  #moveQuarantine(hash: BlobHash, copy: LogPosition, appends: AppendWindow): void {
    const { log, catalog } = this.deps;
    if (!this.#pointsTo(hash, copy)) return;
    appends.add(
      log.append(quarantineRecord(hash, copy), (place) =>
        catalog.usage.addTombstone(place.segment, quarantineRecordBytes()),
      ),
    );
  }

  #pointsTo(hash: BlobHash, place: LogPosition): boolean {
    const row = this.deps.catalog.find(hash);
    return row !== undefined && row.segment === place.segment && row.offset === place.offset;
  }

  async #readCopy(record: ScannedRecord, blob: PlacedBlob, buffer: Uint8Array): Promise<NewRecord> {
    const { log } = this.deps;
    const { place, type, version, meta, payloadBytes } = record;
    const firstBytes = place.length <= storeLimits.promptReadBytesMax ? place.length : storeLimits.recordHeadReadBytes;
    const reader = log.openRecordNow(place, firstBytes) ?? (await log.openRecord(place, firstBytes));
    try {
      const payload = await reader.read({ start: 0, end: payloadBytes }, buffer);
      if (blob.kind === 'large') return largeBlobRecord(blob.digest, { ...blob, unsynced: false }, payload);
      return { type, version, meta, payload };
    } finally {
      await reader.close();
    }
  }

  async #moveTombstone(record: ScannedRecord, hash: BlobHash, appends: AppendWindow): Promise<void> {
    const { log, catalog, commits } = this.deps;
    // A tombstone appended after the record of a concurrent commit would delete that blob.
    for (let settled = commits.settled(hash); settled !== undefined; settled = commits.settled(hash)) await settled;
    if (catalog.has(hash) || log.segments()[0]?.id === record.place.segment) return;
    appends.add(
      log.append(tombstoneRecord(hash), (place) => catalog.usage.addTombstone(place.segment, tombstoneRecordBytes())),
    );
  }
}

/** A bounded window of appends in flight, and the memory of their payloads. */
class AppendWindow {
  #pending: Promise<void>[] = [];
  #buffers: Uint8Array[] = [];
  #bytes = 0;

  get isSettled(): boolean {
    return this.#pending.length === 0;
  }

  /** The buffer is valid until `waitForSpace` or `settle`. */
  takeBuffer(length: number): Uint8Array {
    this.#bytes += length;
    this.#buffers.push(takeBuffer(length));
    return this.#buffers.at(-1)!;
  }

  add(append: Promise<void>): void {
    // Marked as handled: `waitForSpace` or `settle` reports the failure.
    append.catch(() => {});
    this.#pending.push(append);
  }

  async waitForSpace(): Promise<void> {
    if (this.#pending.length >= compactionAppendsMax || this.#bytes >= compactionAppendBytesMax) await this.settle();
  }

  /** Resolves when all appends are durable. Rejects with the first error, when the others have ended too. */
  async settle(): Promise<void> {
    const [pending, buffers] = [this.#pending, this.#buffers];
    [this.#pending, this.#buffers, this.#bytes] = [[], [], 0];
    try {
      await allDone(pending);
    } finally {
      for (const buffer of buffers) returnBuffer(buffer);
    }
  }
}
