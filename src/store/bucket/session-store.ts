// The blobs of a bucket during one session of this node. Reads are linearizable. A hit is served from the local index
// while the session's lease is valid, because no node deletes a blob without this node's vote. A miss is reported only
// after catching up with the commit log.

import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  Collectable,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/blob-store.js';
import { type BlobHash, type Digest, emptyDigest, formatHash, toDigest } from '../../base/digest.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { checkExpected } from '../../base/expected-blob.js';
import { limits } from '../../base/limits.js';
import { TurnBudget } from '../../base/node/turn-budget.js';
import { refuseMoreReplicas } from '../../base/replicas-min.js';
import { writeEach } from '../../base/write-each.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { blockCount } from '../../lib/log/block-checksums.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { emptyHandle } from '../cas/files/blob-handles.js';
import { isEmptyBlob } from '../cas/files/open-blob.js';
import type { TemporaryFiles } from '../cas/files/temporary-files.js';
import { packedBlobRecord } from '../cas/rows/blob-records.js';
import type { BlobRow } from '../cas/rows/blob-table.js';
import { isHidden } from '../cas/rows/table-slot.js';
import type { StoreReport } from '../cas/store-report.js';
import type { CommitQueue } from '../cas/writes/commit-queue.js';
import { dropSpooled, type Spooled } from '../cas/writes/spool.js';
import { type Committer, writeSource } from '../cas/writes/write-source.js';
import { BucketHandle, findLargeObject, isLoss, openAtRow } from './blob-reader.js';
import type { DeadObjects } from './delete/dead-objects.js';
import type { Deletions } from './delete/deletions.js';
import type { TwoPhaseDelete } from './delete/two-phase-delete.js';
import { largeObjectName, largeObjectRecord } from './format/large-object.js';
import type { LogItem } from './format/log-object.js';
import type { CommitLog } from './log/commit-log.js';
import type { CommitWriter } from './log/commit-writer.js';
import type { GenerationFence } from './log/generation-fence.js';
import type { Heartbeat } from './log/heartbeat.js';
import type { ObjectRows } from './log/object-rows.js';
import type { OpenReads } from './log/open-reads.js';
import type { Access } from './log/pending-deletes.js';
import type { ObjectCache } from './read-cache/object-cache.js';

export interface SessionStoreDeps {
  readonly session: string;
  readonly objects: ObjectStore;
  readonly cache: ObjectCache;
  readonly temporary: TemporaryFiles;
  readonly commitLog: CommitLog;
  readonly rows: ObjectRows;
  readonly heartbeat: Heartbeat;
  readonly writer: CommitWriter;
  readonly twoPhaseDelete: TwoPhaseDelete;
  readonly deletions: Deletions;
  readonly reads: OpenReads;
  readonly deadObjects: DeadObjects;
  readonly commits: CommitQueue;
  readonly fence: Pick<GenerationFence, 'isSuperseded' | 'refuseSuperseded'>;
  /** Called when an object is found missing. Never rejects. */
  readonly onLost: () => Promise<void>;
  readonly report: StoreReport;
  /** As in `BlobUse`. */
  readonly want: (hash: BlobHash) => void;
}

export class SessionStore implements Omit<BlobStore, 'close'> {
  readonly #turns = new TurnBudget(limits.writeSliceCountMax);
  readonly #committer: Committer;
  #lastObject = 0;

  constructor(private readonly deps: SessionStoreDeps) {
    this.#committer = {
      // Temporary files need not outlive the process.
      durability: 'memory',
      commit: (spooled, options) => this.#commit(spooled, options),
      whenStored: (hash, callback) => this.#whenStored(hash, callback),
      existed: (digest) => {
        deps.want(digest.hash);
        return result(digest, true);
      },
    };
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    refuseMoreReplicas(1, options);
    const { rows, heartbeat, fence } = this.deps;
    const access: Access = options.intent ? 'rely' : 'read';
    if (access === 'rely') fence.refuseSuperseded();
    if (!heartbeat.isValid && access === 'read') await heartbeat.tryToRenew();
    for (let isCaughtUp = false; ; ) {
      const waiting = this.#untilReleased(hashes, access);
      if (waiting !== undefined) {
        await waiting;
        continue;
      }
      const stats = await rows.catalog.stat(hashes, options);
      for (let i = 0; i < stats.length; i++) if (!stats[i] && isEmptyBlob(hashes[i]!)) stats[i] = { size: 0 };
      if (isCaughtUp || !stats.includes(undefined)) {
        // Like `open`, a plain read reports known blobs even while the metadata is unreachable.
        if (heartbeat.isValid || access === 'read' || (isCaughtUp && heartbeat.isMetadataFull)) return stats;
      }
      await this.catchUp();
      isCaughtUp = true;
    }
  }

  /** Like `CommitLog.catchUp`, but fails fast once the metadata has been unreachable for as long as a lease lasts. */
  async catchUp(): Promise<void> {
    const { commitLog, heartbeat } = this.deps;
    if (!heartbeat.isValid && !(await heartbeat.tryToRenew()) && !heartbeat.isMetadataFull) {
      throw new CairnError('unavailable', 'this node cannot reach the metadata');
    }
    await commitLog.catchUp();
  }

  /** Undefined if no pending delete blocks the blobs. The caller must then read their rows without yielding. */
  #untilReleased(hashes: readonly BlobHash[], from: Access): Promise<void> | undefined {
    const { commitLog, twoPhaseDelete } = this.deps;
    return commitLog.pendingDeletes.blocking(hashes, from).length === 0
      ? undefined
      : twoPhaseDelete.awaitRelease(hashes, from);
  }

  async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    return isEmptyBlob(hash) ? emptyHandle(emptyDigest) : this.#open(hash, undefined);
  }

  openKeyRecord(key: BlobHash): Promise<BlobHandle | undefined> {
    return this.#open(key, true);
  }

  async #open(hash: BlobHash, keyRecord: BlobRow['keyRecord']): Promise<BlobHandle | undefined> {
    const { commitLog, rows } = this.deps;
    let suspect: BlobRow | undefined;
    for (let isCaughtUp = false; ; ) {
      const waiting = this.#untilReleased([hash], 'read');
      if (waiting !== undefined) {
        await waiting;
        continue;
      }
      const row = rows.catalog.find(hash);
      if (row === undefined || row.keyRecord !== keyRecord) {
        if (isCaughtUp) return undefined;
        await this.catchUp();
        isCaughtUp = true;
        continue;
      }
      try {
        return await this.#openAt(hash, row);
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

  async #openAt(hash: BlobHash, row: BlobRow): Promise<BlobHandle> {
    const { cache, rows, reads } = this.deps;
    const object = rows.object(row.segment);
    if (object === undefined) throw new CairnError('corrupt', "the blob's object is no longer registered");
    const release = reads.begin();
    try {
      const place = await openAtRow(cache, object, hash, row);
      return new BucketHandle({ opened: place, cache, release, damaged: (error) => this.damaged(hash, row, error) });
    } catch (error) {
      release();
      if (isLoss(error)) cache.forget(object.name);
      throw error;
    }
  }

  /** Marks the copy as damaged on all nodes. Returns the error to throw to the reader. */
  async damaged(hash: BlobHash, row: BlobRow, err: unknown): Promise<CairnError> {
    const { rows, commitLog, writer, fence, onLost, report } = this.deps;
    const blob = formatHash(hash);
    const isPresent = () => rows.isAt(hash, row);
    // If this session has expired, other nodes may have deleted the object legitimately.
    await commitLog.catchUp();
    if (commitLog.hasEnded || (isPresent() && !(await commitLog.isUpToDate(row.segment, isPresent)))) {
      return new CairnError('unavailable', `${blob} may have moved; open it again`, { cause: err });
    }
    // If this metadata is superseded, the current one may have moved the blob.
    fence.refuseSuperseded();
    const object = rows.object(row.segment);
    if (isPresent() && !rows.catalog.find(hash)?.damaged && object !== undefined) {
      report('error', 'a blob is damaged: it counts as missing until its bytes are stored again', { blob, err });
      await writer
        .append({ entry: { kind: 'damaged', hash, object: object.name, offset: row.offset } })
        .catch((err: unknown) =>
          report('warn', 'recording a damaged blob failed; it may still be reported as present', { blob, err }),
        );
      if (errorCode(err) === 'not_found') await onLost();
    }
    return new CairnError('corrupt', `${blob} is damaged`, { cause: err });
  }

  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    refuseMoreReplicas(1, options);
    if (!(source instanceof Uint8Array) || source.length > limits.sharedObjectBlobBytesMax) {
      return writeSource(this.#committer, this.deps.temporary, source, options);
    }
    if (options.signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: options.signal.reason });
    return this.#commit({ kind: 'packed', digest: digestBlob(source), bytes: source }, options);
  }

  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<(WriteResult | CairnError)[]> {
    refuseMoreReplicas(1, options);
    const slices: Promise<(WriteResult | CairnError)[]>[] = [];
    for (let start = 0; start < blobs.length; ) {
      let [end, bytes] = [start, 0];
      while (end < blobs.length && end - start < limits.writeSliceCountMax && bytes < limits.writeSliceBytesMax) {
        bytes += blobs[end++]!.bytes.length;
      }
      await this.#turns.take(end - start);
      slices.push(writeEach(this, blobs.slice(start, end), options));
      start = end;
    }
    return (await Promise.all(slices)).flat();
  }

  #whenStored(hash: BlobHash, callback: (stored: Digest) => void): () => void {
    const row = this.deps.rows.catalog.find(hash);
    const stopWaiting = this.deps.commits.whenStored(hash, callback);
    const isPresent = row !== undefined && !isHidden(row, { intent: 'keep' });
    const mayAcknowledge =
      this.deps.heartbeat.isValid && this.deps.commitLog.pendingDeletes.blocking([hash], 'rely').length === 0;
    if (isPresent && mayAcknowledge && !this.deps.fence.isSuperseded) callback(toDigest(hash, row.size));
    return stopWaiting;
  }

  async #commit(spooled: Spooled, { expect, collectable }: WriteOptions): Promise<WriteResult> {
    const { digest } = spooled;
    try {
      this.deps.fence.refuseSuperseded();
      checkExpected(expect, digest);
      if (digest.size === 0) return result(emptyDigest, true);
      const itemOf = () => this.#itemOf(spooled, collectable && this.deps.rows.staysCollectable(digest.hash));
      return result(digest, await this.#store(digest, collectable, itemOf));
    } finally {
      await dropSpooled(this.deps.temporary, spooled);
    }
  }

  /** Returns whether the blob already existed. */
  async #store(digest: Digest, collectable: Collectable | undefined, itemOf: () => Promise<LogItem>): Promise<boolean> {
    const { commits, rows, heartbeat, writer, cache, deadObjects, commitLog } = this.deps;
    const { hash } = digest;
    // Nothing may yield between the last check here and `tryBegin`.
    for (;;) {
      const waiting = this.#untilFree(hash);
      if (waiting !== undefined) {
        await waiting;
        continue;
      }
      this.deps.want(hash);
      const { catalog } = rows;
      if (!(collectable ? catalog.hasIntact(hash) : catalog.hasStandalone(hash))) break;
      if (heartbeat.isValid) return true;
      await heartbeat.beat();
    }
    commits.tryBegin(hash);
    try {
      const item = await itemOf();
      // Looked up last, since another node may have stored the blob during the upload.
      const replaced = await findLargeObject(cache, rows, hash);
      const wasPresent = await writer.append(item);
      if (replaced !== undefined) deadObjects.add([replaced], commitLog.applied);
      return wasPresent;
    } finally {
      commits.end(hash);
    }
  }

  /** Undefined if the blob has no delete or commit in flight and the queue has space. The caller must not yield then. */
  #untilFree(hash: BlobHash): Promise<void> | undefined {
    const { commits, writer } = this.deps;
    return this.#untilReleased([hash], 'rely') ?? commits.settled(hash) ?? writer.waitForSpace();
  }

  /** Appends the item even if the blob already exists. */
  async importEntry(hash: BlobHash, item: LogItem): Promise<void> {
    const { commits, writer } = this.deps;
    for (let waiting = this.#untilFree(hash); waiting !== undefined; waiting = this.#untilFree(hash)) await waiting;
    commits.tryBegin(hash);
    try {
      await writer.append(item);
    } finally {
      commits.end(hash);
    }
  }

  async #itemOf(spooled: Spooled, collectable: Collectable | undefined): Promise<LogItem> {
    const { digest } = spooled;
    const { hash, size } = digest;
    if (spooled.kind === 'packed') {
      return {
        entry: { kind: 'packed', hash, size, collectable },
        record: packedBlobRecord(hash, spooled.bytes, collectable),
      };
    }
    const { file, checksums } = spooled;
    if (size <= limits.sharedObjectBlobBytesMax) {
      const bytes = new Uint8Array(size);
      await file.read(bytes, 0);
      return { entry: { kind: 'packed', hash, size, collectable }, record: packedBlobRecord(hash, bytes, collectable) };
    }
    assert(checksums.length === 4 * blockCount(size), 'every block has a checksum');
    const { session, objects } = this.deps;
    const object = largeObjectName(session, ++this.#lastObject, digest);
    await objects.putLarge(object, size, async function* (start, end) {
      for (let at = start; at < end; at += limits.readBytesMax) {
        const piece = new Uint8Array(Math.min(limits.readBytesMax, end - at));
        await file.read(piece, at);
        yield piece;
      }
    });
    return { entry: { kind: 'large', hash, size, collectable }, record: largeObjectRecord(digest, object, checksums) };
  }

  delete(hashes: readonly BlobHash[], options: DeleteOptions = {}): Promise<boolean[]> {
    return this.deps.deletions.delete(hashes, options);
  }

  async list(options: ListOptions): Promise<Digest[]> {
    assert(options.limit > 0, 'the limit is positive');
    await this.deps.commitLog.catchUp();
    return this.deps.rows.catalog.list(options);
  }

  async usage(): Promise<StoreUsage> {
    const { blobs, bytes } = this.deps.rows.catalog.usage;
    return { blobs, bytes };
  }

  /** Whether this node is storing the blob right now. */
  isStoring(hash: BlobHash): boolean {
    return this.deps.commits.settled(hash) !== undefined;
  }
}

function result(digest: Digest, existed: boolean): WriteResult {
  return { digest, existed, durability: 'disk' };
}
