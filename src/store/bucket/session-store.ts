// The blobs of a bucket during one session of this node. Reads are linearizable. A hit is served from the local index
// while the session's lease is valid, because no node deletes a blob without this node's vote. A miss is reported only
// after catching up with the commit log.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, emptyDigest, formatHash, toDigest, toHash } from '../../base/digest.js';
import { assert, CairnError, damagedContent, errorCode } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import { storeLimits } from '../../base/limits/store.js';
import { TurnBudget } from '../../base/node/turn-budget.js';
import type { ByteRange } from '../../base/range.js';
import type { Collectable } from '../../base/store/blob-store.js';
import {
  type BlobHandle,
  type BlobSource,
  type BlobStat,
  type BlobStore,
  type ChunkAt,
  type DeleteOptions,
  type ListOptions,
  type NamedBlob,
  type OpenOptions,
  type Prefetch,
  type StatOptions,
  type StoreUsage,
  storeUsage,
  type WriteManyOptions,
  type WriteOptions,
  type WriteResult,
} from '../../base/store/blob-store.js';
import { checkExpected } from '../../base/store/expected-blob.js';
import { refuseMoreReplicas } from '../../base/store/replicas-min.js';
import { writeEach } from '../../base/store/write-each.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import type { ChunkSource } from '../cas/encoding/encodable-store.js';
import { type DamageReporter, emptyHandle } from '../cas/files/blob-handles.js';
import { isEmptyBlob } from '../cas/files/open-blob.js';
import type { TemporaryFiles } from '../cas/files/temporary-files.js';
import type { BlobRow } from '../cas/rows/blob-table.js';
import { isHidden } from '../cas/rows/table-slot.js';
import type { StoreReport } from '../cas/store-report.js';
import { type BlobCondition, type OnRead, verifyCopy } from '../cas/verify-blob.js';
import type { CommitQueue } from '../cas/writes/commit-queue.js';
import { dropSpooled, type Spooled } from '../cas/writes/spool.js';
import { type Committer, writeBlob } from '../cas/writes/write-blob.js';
import { isLoss, openAtRow, type RecordLocation } from './blob-reader.js';
import { framesItem } from './copied-encodings.js';
import type { Deletions } from './delete/deletions.js';
import type { TwoPhaseDelete } from './delete/two-phase-delete.js';
import { locateChunks } from './locate-chunks.js';
import type { CommitLog } from './log/commit-log.js';
import type { CommitWriter } from './log/commit-writer.js';
import type { GenerationFence } from './log/generation-fence.js';
import type { Heartbeat } from './log/heartbeat.js';
import type { ObjectRows } from './log/object-rows.js';
import type { OpenReads } from './log/open-reads.js';
import type { Access } from './log/pending-deletes.js';
import type { ObjectCache } from './read-cache/object-cache.js';
import { PrefetchWindow } from './read-cache/prefetch-window.js';
import type { BlobItems } from './write/blob-items.js';
import type { SessionCommits } from './write/session-commits.js';

export interface SessionStoreDeps {
  readonly cache: ObjectCache;
  readonly chunks: ChunkSource;
  readonly temporary: TemporaryFiles;
  readonly commitLog: CommitLog;
  readonly rows: ObjectRows;
  readonly heartbeat: Heartbeat;
  readonly writer: CommitWriter;
  readonly twoPhaseDelete: TwoPhaseDelete;
  readonly deletions: Deletions;
  readonly reads: OpenReads;
  readonly items: BlobItems;
  readonly commits: SessionCommits;
  readonly queue: Pick<CommitQueue, 'whenStored'>;
  readonly fence: Pick<GenerationFence, 'isSuperseded' | 'refuseSuperseded' | 'refuseSupersededNow'>;
  readonly isGuest: boolean;
  /** See `BucketProof.isProven`. */
  readonly isBucketProven: () => boolean;
  /** Called when an object is found missing. Never rejects. */
  readonly onLost: () => Promise<void>;
  readonly clock: Clock;
  readonly report: StoreReport;
  /** As in `BlobUse`. */
  readonly want: (hash: BlobHash) => void;
}

/** A record whose objects are not deleted until `release` is called. */
export interface HeldRecord {
  readonly location: RecordLocation;
  readonly release: () => void;
  readonly damaged: DamageReporter;
}

/** Takes over the record, unless it fails. After `corrupt` or `not_found` it is called again. */
export type RecordOpener<T> = (record: HeldRecord) => Promise<T>;

export class SessionStore implements Omit<BlobStore, 'close'> {
  readonly #turns = new TurnBudget(storeLimits.writeSliceCountMax);
  readonly committer: Committer;

  constructor(private readonly deps: SessionStoreDeps) {
    this.committer = {
      // Temporary files need not outlive the process.
      durability: 'memory',
      commit: (blobs, options) => Promise.all(blobs.map((blob) => this.#commit(blob, options))),
      whenStored: (hash, callback) => this.#whenStored(hash, callback),
      existed: (digest) => {
        deps.want(digest.hash);
        return result(digest, true);
      },
    };
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    refuseMoreReplicas(1, options);
    const { rows, heartbeat, fence, twoPhaseDelete } = this.deps;
    const access: Access = options.intent ? 'rely' : 'read';
    if (access === 'rely') fence.refuseSuperseded();
    if (!heartbeat.isValid && access === 'read') await heartbeat.tryToRenew();
    for (let isCaughtUp = false; ;) {
      const waiting = twoPhaseDelete.untilReleased(hashes, access);
      if (waiting !== undefined) {
        await waiting;
        continue;
      }
      const stats = await rows.catalog.stat(hashes, options);
      for (let i = 0; i < stats.length; i++) if (!stats[i] && isEmptyBlob(hashes[i]!)) stats[i] = { size: 0 };
      if (isCaughtUp || !stats.includes(undefined)) {
        if (isCaughtUp && stats.includes(undefined)) this.refuseOutdatedMiss();
        // Like `open`, a plain read reports known blobs even while the metadata is unreachable.
        if (heartbeat.isValid || access === 'read' || (isCaughtUp && heartbeat.isMetadataFull)) return stats;
      }
      await this.catchUp();
      isCaughtUp = true;
    }
  }

  /** Like `CommitLog.catchUp`, but fails fast once the metadata has been unreachable for as long as a lease lasts. */
  async catchUp(): Promise<void> {
    if (!this.hasLease && (await this.isCutOff())) {
      throw new CairnError('unavailable', 'this node cannot reach the metadata');
    }
    await this.deps.commitLog.catchUp();
  }

  get hasLease(): boolean {
    return this.deps.heartbeat.isValid;
  }

  /** Tries briefly to renew an expired lease. Metadata that is only full still delivers all changes. */
  async isCutOff(): Promise<boolean> {
    const { heartbeat } = this.deps;
    return !(await heartbeat.tryToRenew()) && !heartbeat.isMetadataFull;
  }

  /** The index of superseded metadata may lack any blob. A guest's commands report on that index itself. */
  refuseOutdatedMiss(): void {
    if (!this.deps.isGuest) this.deps.fence.refuseSuperseded();
  }

  open(hash: BlobHash, options?: Pick<OpenOptions, 'isInspection'>): Promise<BlobHandle | undefined> {
    return this.#open(hash, undefined, 'read', options?.isInspection);
  }

  /** Ignores pending deletes, so that the server's own reads do not withdraw a blob from one. */
  openStored(hash: BlobHash): Promise<BlobHandle | undefined> {
    return this.#open(hash, undefined, undefined);
  }

  openKeyRecord(key: BlobHash): Promise<BlobHandle | undefined> {
    return this.#open(key, true, 'read');
  }

  async #open(
    hash: BlobHash,
    keyRecord: true | undefined,
    access: Access | undefined,
    isInspection?: true,
  ): Promise<BlobHandle | undefined> {
    if (!keyRecord && isEmptyBlob(hash)) return emptyHandle(emptyDigest);
    const { cache, chunks, clock } = this.deps;
    return this.openWith(hash, keyRecord, access, ({ location, release, damaged }) =>
      openAtRow({ cache, chunks, clock, store: this, release, damaged }, hash, location, isInspection),
    );
  }

  /** Finds the current record, and passes it to `opener`. The empty blob has none. */
  async openWith<T>(
    hash: BlobHash,
    keyRecord: true | undefined,
    access: Access | undefined,
    opener: RecordOpener<T>,
  ): Promise<T | undefined> {
    const { commitLog, rows, twoPhaseDelete } = this.deps;
    const loading = rows.catalog.preload([hash]);
    if (loading !== undefined) await loading;
    let suspect: BlobRow | undefined;
    for (let isCaughtUp = false; ;) {
      const waiting = access && twoPhaseDelete.untilReleased([hash], access);
      if (waiting !== undefined) {
        await waiting;
        continue;
      }
      const row = rows.catalog.find(hash);
      if (row === undefined || row.keyRecord !== keyRecord) {
        if (isCaughtUp && access !== undefined) this.refuseOutdatedMiss();
        if (isCaughtUp) return undefined;
        await this.catchUp();
        isCaughtUp = true;
        continue;
      }
      try {
        return await this.#openAt(hash, row, opener);
      } catch (error) {
        if (!isLoss(error)) throw error;
        // A pack may have moved the blob, and its old object may be deleted.
        await commitLog.catchUp();
        if (!rows.isAt(hash, row)) continue;
        if (suspect !== undefined && rows.isAt(hash, suspect)) throw await this.damaged(hash, row, error);
        suspect = row;
      }
    }
  }

  async #openAt<T>(hash: BlobHash, row: BlobRow, opener: RecordOpener<T>): Promise<T> {
    const { cache, rows, reads } = this.deps;
    const object = rows.object(row.segment);
    if (object === undefined) throw damagedContent("the blob's object is no longer registered");
    const release = reads.begin();
    try {
      const damaged = (error: unknown) => this.damaged(hash, row, error);
      return await opener({ location: { object, row }, release, damaged });
    } catch (error) {
      release();
      if (isLoss(error)) cache.forget(object.name);
      throw error;
    }
  }

  prefetch(range: ByteRange, chunks: AsyncIterator<ChunkAt>): Prefetch {
    return new PrefetchWindow(
      this.deps,
      range,
      locateChunks(this.deps.cache, (hashes) => this.findRecords(hashes), chunks),
    );
  }

  /** See `FindRecords`. */
  async findRecords(hashes: readonly BlobHash[]): Promise<(RecordLocation | undefined)[]> {
    await this.deps.rows.catalog.preload(hashes);
    return hashes.map((hash) => this.deps.rows.placed(hash));
  }

  /** See `verifyCopy`. */
  verify(hash: BlobHash, onRead: OnRead): Promise<BlobCondition> {
    const find = () => this.deps.rows.catalog.find(hash);
    return verifyCopy(
      { find, open: () => this.#open(hash, undefined, undefined, true), damaged: (...copy) => this.damaged(...copy) },
      hash,
      onRead,
    );
  }

  /** Marks the copy as damaged on all nodes, if the bucket is proven. Returns the error to throw to the reader. */
  async damaged(hash: BlobHash, row: BlobRow, err: unknown): Promise<CairnError> {
    const { rows, commitLog, writer, fence, isBucketProven, onLost, report } = this.deps;
    const blob = formatHash(hash);
    const isPresent = () => rows.isAt(hash, row);
    // If this session has expired, other nodes may have deleted the object legitimately.
    await commitLog.catchUp();
    if (commitLog.hasEnded || (isPresent() && !(await commitLog.isUpToDate(row.segment, isPresent)))) {
      return new CairnError('unavailable', `${blob} may have moved; open it again`, { cause: err });
    }
    // If this metadata is superseded, the current one may have moved the blob.
    await fence.refuseSupersededNow();
    const object = rows.object(row.segment);
    if (isBucketProven() && isPresent() && !rows.catalog.find(hash)?.damaged && object !== undefined) {
      report('error', 'a blob is damaged: it counts as missing until its bytes are stored again', { blob, err });
      await writer
        .append({ entry: { kind: 'damaged', hash, object: object.name, offset: row.offset } })
        .catch((err: unknown) =>
          report('warn', 'recording a damaged blob failed; it may still be reported as present', { blob, err }),
        );
      if (errorCode(err) === 'not_found') await onLost();
    }
    return damagedContent(`${blob} is damaged`, { cause: err });
  }

  write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    return this.#write(source, options, false);
  }

  /** `isVerified` means that the caller has computed `options.expect` from the source. */
  async #write(source: BlobSource, options: WriteOptions, isVerified: boolean): Promise<WriteResult> {
    refuseMoreReplicas(1, options);
    const isChunk = options.collectable === 'chunk';
    const inMemoryMax = isChunk ? bucketLimits.bucketCompressedInMemoryBytesMax : bucketLimits.sharedObjectBlobBytesMax;
    if (!(source instanceof Uint8Array) || source.length > inMemoryMax) {
      return writeBlob(this.committer, this.deps.temporary, source, options);
    }
    if (options.signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: options.signal.reason });
    // The hash is copied, since the caller may reuse its memory.
    const digest = isVerified
      ? toDigest(toHash(new Uint8Array(options.expect!.hash)), source.length)
      : digestBlob(source);
    return this.#commit({ kind: 'packed', digest, bytes: source }, options);
  }

  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<(WriteResult | CairnError)[]> {
    refuseMoreReplicas(1, options);
    const write: BlobStore['write'] = (source, each) => this.#write(source, each!, options.areVerified === true);
    const slices: Promise<(WriteResult | CairnError)[]>[] = [];
    for (let start = 0; start < blobs.length;) {
      let [end, bytes] = [start, 0];
      while (
        end < blobs.length &&
        end - start < storeLimits.writeSliceCountMax &&
        bytes < storeLimits.writeSliceBytesMax
      ) {
        bytes += blobs[end++]!.bytes.length;
      }
      await this.#turns.take(end - start);
      slices.push(writeEach({ write }, blobs.slice(start, end), options));
      start = end;
    }
    return (await Promise.all(slices)).flat();
  }

  #whenStored(hash: BlobHash, callback: (stored: Digest) => void): () => void {
    const { rows, queue, heartbeat, commitLog, fence } = this.deps;
    const stopWaiting = queue.whenStored(hash, callback);
    let isWaiting = true;
    const check = () => {
      const row = isWaiting ? rows.catalog.find(hash) : undefined;
      const isPresent = row !== undefined && !isHidden(row, { intent: 'keep' });
      const mayAcknowledge = heartbeat.isValid && commitLog.pendingDeletes.blocking([hash], 'rely').length === 0;
      if (isPresent && mayAcknowledge && !fence.isSuperseded) callback(toDigest(hash, row.size));
    };
    const loading = rows.catalog.preload([hash]);
    if (loading === undefined) check();
    // If the lookup fails, the upload runs to completion.
    else loading.then(check).catch(() => {});
    return () => {
      isWaiting = false;
      stopWaiting();
    };
  }

  async #commit(spooled: Spooled, { expect, collectable, isFrames }: WriteOptions): Promise<WriteResult> {
    const { fence, commits, items, temporary } = this.deps;
    const { digest } = spooled;
    try {
      fence.refuseSuperseded();
      checkExpected(expect, digest);
      if (digest.size === 0) return result(emptyDigest, true);
      const itemOf = (flag?: Collectable) =>
        isFrames ? framesItem(items, spooled, flag) : items.ofWrite(spooled, flag);
      return result(digest, await commits.store(digest.hash, collectable, itemOf));
    } finally {
      await dropSpooled(temporary, spooled);
    }
  }

  delete(hashes: readonly BlobHash[], options: DeleteOptions = {}): Promise<boolean[]> {
    return this.deps.deletions.delete(hashes, options);
  }

  async list(options: ListOptions): Promise<Digest[]> {
    assert(options.limit > 0, 'the limit is positive');
    await this.catchUp();
    return this.deps.rows.catalog.list(options);
  }

  async usage(): Promise<StoreUsage> {
    const { blobs, logicalBytes, storedBytes } = this.deps.rows.catalog.usage;
    return storeUsage(blobs, logicalBytes, storedBytes);
  }
}

function result(digest: Digest, existed: boolean): WriteResult {
  return { digest, existed, durability: 'disk' };
}
