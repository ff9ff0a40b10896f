// A bucket's store as seen from a worker thread. Every lookup goes to the main thread's session, so leases, read barriers
// and pending deletes apply as they do there. The worker reads, verifies and decodes the bytes.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { type BlobHash, emptyDigest, formatHash } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { ByteRange } from '../../../base/range.js';
import { onlyResult } from '../../../base/store/blob-result.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  ChunkAt,
  Prefetch,
  StatOptions,
  WriteOptions,
  WriteResult,
} from '../../../base/store/blob-store.js';
import { checkExpected } from '../../../base/store/expected-blob.js';
import type { KeyRecordStore } from '../../../base/store/key-record-store.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import type { ChunkSource } from '../../cas/encoding/encodable-store.js';
import { emptyHandle } from '../../cas/files/blob-handles.js';
import { isEmptyBlob } from '../../cas/files/open-blob.js';
import { WorkerStore, type WorkerStoreDeps } from '../../cas/worker-store.js';
import { firstExtentOf, isLoss, openAtRow } from '../blob-reader.js';
import { type FindRecords, locateChunks } from '../locate-chunks.js';
import { PrefetchWindow } from '../read-cache/prefetch-window.js';
import type { BucketCalls, SharedBucket } from './bucket-calls.js';
import { WorkerCache, type WorkerCacheDeps } from './worker-cache.js';

export interface WorkerBucketStoreDeps extends WorkerStoreDeps {
  readonly shared: SharedBucket;
  readonly bucket: BucketCalls;
  /** The store closes it. Undefined if the file has been removed, which makes every read a miss. */
  readonly cacheFile: OpenFile | undefined;
}

export class WorkerBucketStore extends WorkerStore<WorkerBucketStoreDeps> {
  readonly keyRecords: KeyRecordStore;
  readonly #cacheDeps: WorkerCacheDeps;
  readonly #chunks: ChunkSource = { open: (hash) => this.#open(hash, true) };
  #lastId = 0;

  constructor(deps: WorkerBucketStoreDeps) {
    super(deps, { packsAll: true });
    const { shared, bucket, mainThread, cacheFile } = deps;
    const file = cacheFile ?? { read: async () => 0 };
    this.#cacheDeps = { ...shared.cache, bucket, file, nextId: () => ++this.#lastId };
    this.keyRecords = {
      read: bucket.readKeyRecords,
      keep: bucket.keepKeyRecords,
      write: mainThread.writeKeyRecords,
      written: mainThread.keyRecordWritten,
    };
  }

  async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    this.refuseWhenClosed();
    return this.deps.bucket.stat(hashes, options);
  }

  open(hash: BlobHash): Promise<BlobHandle | undefined> {
    return this.#open(hash, false);
  }

  async #open(hash: BlobHash, isChunk: boolean, isRetry = false): Promise<BlobHandle | undefined> {
    this.refuseWhenClosed();
    if (isEmptyBlob(hash)) return emptyHandle(emptyDigest);
    const { bucket, clock } = this.deps;
    const [id, loanId] = [++this.#lastId, ++this.#lastId];
    const record = await bucket.open(id, loanId, hash, isChunk);
    if (record === undefined) return undefined;
    const cache = new WorkerCache(this.#cacheDeps, {
      id: loanId,
      extent: firstExtentOf(record),
      pieces: record.pieces,
    });
    const release = () => bucket.release(id);
    const damaged = (cause: unknown) =>
      bucket.damaged(id, errorCode(cause), String(cause)).catch((error: CairnError) => error);
    try {
      return await openAtRow({ cache, chunks: this.#chunks, clock, store: this, release, damaged }, hash, record);
    } catch (cause) {
      release();
      if (!isLoss(cause)) throw cause;
      await bucket.checkRecord(hash);
      if (isRetry) throw new CairnError('unavailable', `${formatHash(hash)} cannot be read; try again`, { cause });
      // The cached copy may be damaged again, as on a failing disk.
      cache.forget(record.object.name);
      return this.#open(hash, isChunk, true);
    }
  }

  findRecords(hashes: readonly BlobHash[]): ReturnType<FindRecords> {
    return this.deps.bucket.findRecords(hashes);
  }

  prefetch(range: ByteRange, chunks: AsyncIterator<ChunkAt>): Prefetch {
    const { bucket, clock } = this.deps;
    const cache = new WorkerCache(this.#cacheDeps);
    return new PrefetchWindow({ cache, clock }, range, locateChunks(cache, bucket.findRecords, chunks));
  }

  /** Bytes that will share an object need no temporary file. */
  protected override async spoolAndCommit(source: BlobSource, options: WriteOptions): Promise<WriteResult> {
    if (!(source instanceof Uint8Array) || source.length > bucketLimits.sharedObjectBlobBytesMax) {
      return super.spoolAndCommit(source, options);
    }
    throwIfCanceled(options.signal);
    const digest = digestBlob(source);
    checkExpected(options.expect, digest);
    return onlyResult(
      await this.commit([{ kind: 'packed', digest, bytes: source }], { collectable: options.collectable }),
    );
  }

  protected async closeFiles(): Promise<void> {
    await this.deps.cacheFile?.close();
  }
}
