// Log compaction: chooses the segments that are worth a `SegmentPass`, and runs one pass at a time, so that the store needs
// room for only one more segment. Background maintenance, the conversion of cold blobs, and writes that wait for space
// all request their passes here.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobHash } from '../../base/digest.js';
import type { Quota } from '../../base/store/quota.js';
import { formatBytes } from '../../base/text/quantities.js';
import { mib } from '../../base/units.js';
import type { DiskReserve, FreeSpace } from '../../lib/log/disk-reserve.js';
import type { SegmentInfo } from '../../lib/log/segment.js';
import { segmentHeaderAreaBytes } from '../../lib/log/segment-header.js';
import {
  type MeasuredSegment,
  planCompaction,
  planForCache,
  planSettled,
  type SpaceNeed,
  usualCopiedFraction,
} from './compaction-plan.js';
import type { Pause } from './encoding/encodable-store.js';
import { type Recoding, SegmentPass, type SegmentPassDeps } from './segment-pass.js';

/** Copies may use at most this fraction of the free space, which leaves some for other writes. */
const copiedFractionMax = 0.75;
/** The oldest segment is compacted when tombstones exceed this fraction of the bytes of live blob records. */
const tombstoneFractionMax = 0.25;
/** A store compacts a settled segment if that frees this many times `gainBytesMin`: usually 4 MiB. */
const settledGainFactor = 64;
/** The smallest segment that is sealed for its cold records, which bounds the number of segments. */
const coldSegmentBytesMin = 16 * mib;
/** The passes that `compactAll` tries on one segment. A concurrent delete can make a pass keep its segment. */
const passesCountMax = 3;

/** Beyond what the store compacts by itself: the segments that are a quarter dead, or all dead space. */
export type Effort = Extract<SpaceNeed, 'thorough' | 'all'>;

export interface CompactorDeps extends SegmentPassDeps {
  readonly reserve: DiskReserve;
  readonly quota?: Quota | undefined;
  /** The minimum gain that justifies compacting a segment when space is scarce. */
  readonly gainBytesMin: number;
  /** The segments in which recovery skipped damage. They come first, so that no later start finds that loss again. */
  readonly damagedSegments: ReadonlySet<number>;
}

export class Compactor {
  /** Segments with live records beside damage, skipped until they have fewer live bytes than this. 0 if unreadable. */
  readonly #damaged = new Map<number, number>();
  /** The segments with dead space, as of the last choice. */
  #seen = new Map<number, MeasuredSegment>();
  /** See `expectGarbageBeside`. */
  readonly #scattered = new Set<number>();
  readonly #lock = new Semaphore(1);
  #running: number | undefined;
  #stopped = false;
  /** How the passes that reclaim space treat cold blobs. */
  usualRecoding: () => Recoding | undefined = () => undefined;
  /** Quarantines the damaged records that a pass has left in a segment. */
  onDamage: (segment: number) => Promise<void> = async () => {};

  constructor(private readonly deps: CompactorDeps) {}

  /** Finishes the current record and starts no other. */
  stop(): Promise<void> {
    this.#stopped = true;
    return this.#lock.settled();
  }

  /** Once they have settled, the segments of these blobs are worth a pass for less dead space than others. A restart forgets that. */
  async expectGarbageBeside(blobs: readonly BlobHash[]): Promise<void> {
    for (const row of await this.deps.catalog.rows(blobs)) if (row !== undefined) this.#scattered.add(row.segment);
  }

  /** The bytes that compacting with all effort would free. */
  get deadBytes(): number {
    return this.#deadBytesIn((segment) => this.#isGainful(segment));
  }

  /** The dead bytes of the segments in which a pass has met damage. */
  get stuckBytes(): number {
    return this.#damaged.size === 0 ? 0 : this.#deadBytesIn(({ id }) => this.#isSkipped(id));
  }

  #deadBytesIn(isCounted: (segment: MeasuredSegment) => boolean): number {
    return planCompaction(this.#measure().filter(isCounted), 'all').reduce((sum, { gainBytes }) => sum + gainBytes, 0);
  }

  /** Describes the dead space that no effort can free now. */
  async obstacles(): Promise<string[]> {
    const { catalog, reserve } = this.deps;
    const liveBytesMax = copiedFractionMax * (await reserve.freeSpace()).allBytes;
    const isTooLarge = (each: MeasuredSegment) =>
      this.#isGainful(each) && catalog.usage.liveBytes(each.id) > liveBytesMax;
    const describe = (bytes: number, why: string) =>
      bytes > 0 ? [`${formatBytes(bytes)} of dead space cannot be freed, because ${why}`] : [];
    return [
      ...describe(this.stuckBytes, 'the log has damage: store or delete the blobs that `cairn scrub` lists'),
      ...describe(this.#deadBytesIn(isTooLarge), 'the disk has no room for compaction: free some space'),
    ];
  }

  /**
   * The space that should stay available for compaction. A cache can evict until a segment is cheap to copy. A store must
   * be able to copy any segment, or deleting a file on a full disk would free nothing.
   */
  get copiedBytes(): number {
    const largest = this.deps.log.largestSegmentBytes;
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
      .map(({ id, bytes, sealed }) => ({ id, bytes, sealed, gainBytes: bytes - catalog.usage.liveBytes(id) }));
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
   * Compacts the segment with the largest dead fraction, if worthwhile and the copies fit. Returns its id.
   * The effort applies up to the segment `lastId`.
   */
  async compactOne(effort?: Effort, lastId = Number.POSITIVE_INFINITY): Promise<number | undefined> {
    if (this.#isSuspended) return undefined;
    const space = await this.deps.reserve.freeSpace();
    const segment = this.#choose(space, effort, lastId);
    // A pass makes its own segment look dead.
    if (segment === undefined || (segment.id === this.#running && effort === undefined && !space.isScarce))
      return undefined;
    // Compression would only delay a caller that needs the space.
    const recoding = effort === undefined && !space.isScarce ? this.usualRecoding() : undefined;
    return (await this.compact(segment.id, recoding)) ? segment.id : undefined;
  }

  /**
   * Compacts every segment that has records now, and returns why some remain. It disregards the gain, because the counts
   * of live bytes do not prove that a segment has no deleted bytes.
   */
  async compactAll(pause: Pause): Promise<string[]> {
    const { log } = this.deps;
    const ids = log
      .segments()
      .flatMap(({ id, bytes, sealed }) => (sealed || bytes > segmentHeaderAreaBytes ? [id] : []));
    // Otherwise the first copies would land in a segment that is about to be copied.
    log.roll();
    for (const id of ids) {
      for (let passes = 0; passes < passesCountMax && log.segment(id) !== undefined; passes++) {
        await pause();
        await this.compact(id);
        if (this.#damaged.has(id)) break;
      }
    }
    const left = ids.filter((id) => log.segment(id) !== undefined);
    if (left.length === 0) return [];
    const cause = left.some((id) => this.#damaged.has(id))
      ? 'store or delete the damaged blobs that `cairn scrub` lists'
      : 'check the free space, and `cairn status`';
    return [`compaction has left segments of the log (${left.length}): ${cause}`];
  }

  get activeSegment(): number {
    return this.deps.log.end.segment;
  }

  get #isSuspended(): boolean {
    return this.#stopped || this.deps.loss.pending !== undefined;
  }

  /** Whether a pass over the segment pays, if compression saves these bytes of it. */
  isWorthRecoding(id: number, savedBytes: number, need: SpaceNeed): boolean {
    const segment = this.deps.log.segment(id);
    if (segment === undefined || savedBytes === 0 || this.#isSkipped(id)) return false;
    const gainBytes = savedBytes + segment.bytes - this.deps.catalog.usage.liveBytes(id);
    return planCompaction([{ ...segment, gainBytes }], need).length > 0;
  }

  /** Runs a pass over the segment, which it seals first, if the copies fit. Returns whether the segment is gone. */
  compact(id: number, recoding?: Recoding): Promise<boolean> {
    const { log, catalog, reserve } = this.deps;
    // A paced pass must not hold up the next one.
    const pause = () => (this.#lock.waitingCount > 0 ? nextTurn() : recoding!.pause());
    const run = () => this.#runPass(id, recoding && { ...recoding, pause });
    return this.#lock.run(async () => {
      const { freeBytes, allBytes } = await reserve.freeSpace();
      const [segment, liveBytes] = [log.segment(id), catalog.usage.liveBytes(id)];
      if (this.#isSuspended || liveBytes > copiedFractionMax * allBytes) return false;
      if (segment === undefined) return true;
      if (!segment.sealed) await log.seal();
      return reserve.isFull || liveBytes > copiedFractionMax * freeBytes ? reserve.lendFor(run) : run();
    });
  }

  async #runPass(id: number, recoding: Recoding | undefined): Promise<boolean> {
    if (!this.deps.log.segment(id)?.sealed) return false;
    const pass = new SegmentPass(this.deps, () => this.#stopped, recoding);
    this.#running = id;
    try {
      const isGone = await pass.run(id);
      if (isGone) this.deps.quota?.onSpaceFreed();
      else if (pass.hasNewDamage && !this.#stopped) await this.onDamage(id);
      return isGone;
    } finally {
      this.#running = undefined;
      if (pass.stuckBytes === undefined) this.#damaged.delete(id);
      else this.#damaged.set(id, pass.stuckBytes);
    }
  }

  /** Ends a thorough round. Its copies are cold, and beside them the next dead records would not be worth compacting. */
  async sealCopies(): Promise<void> {
    const { log, reserve } = this.deps;
    const isLarge = log.segments().some(({ sealed, bytes }) => !sealed && bytes >= coldSegmentBytesMin);
    if (isLarge && !this.#stopped && !reserve.isFull) await log.seal();
  }

  #choose(
    { freeBytes, allBytes, isScarce }: FreeSpace,
    effort: Effort | undefined,
    lastId: number,
  ): SegmentInfo | undefined {
    const liveBytesMax = copiedFractionMax * allBytes;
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
      if (isScarce) return planCompaction(gainful, 'full-disk');
      if (quota?.isExhausted && effort !== 'all') return planCompaction(gainful, 'exhausted');
      if (effort !== undefined)
        return planCompaction(
          gainful.filter(({ id }) => id <= lastId),
          effort,
        );
      return quota?.isCrowded ? planForCache(gainful, segments) : planCompaction(sealed, 'usual');
    };
    const settled = this.#findSettled(gainful);
    for (const id of this.#scattered) if (this.deps.log.segment(id) === undefined) this.#scattered.delete(id);
    const scattered = settled.filter(({ id }) => this.#scattered.has(id));
    const best =
      plan()[0] ??
      (quota ? undefined : planSettled(settled, freeBytes / (1 + usage.totalBlobBytes))[0]) ??
      planCompaction(scattered, 'scattered')[0];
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
}
