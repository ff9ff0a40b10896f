// Changes how a bucket keeps its blobs during one session: compresses them, or replaces them by references to chunks. The
// methods are those of `EncodableStore`. Any node may convert any blob, and the last record in the commit log wins.

import { Semaphore } from '../../base/async/semaphore.js';
import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, type Digest, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { isCompressibleSize } from '../cas/encoding/compress-blob.js';
import type { ChunkedWrite, Pause } from '../cas/encoding/encodable-store.js';
import {
  listStored,
  type StoredBlob,
  type StoredListOptions,
  type StoredPage,
  storedBlobOf,
} from '../cas/encoding/stored-blobs.js';
import type { BlobRow } from '../cas/rows/blob-table.js';
import type { SegmentUsage } from '../cas/rows/segment-usage.js';
import { manifestAt } from './blob-reader.js';
import type { BlobItem, LogItem } from './format/log-object.js';
import type { ChunkedReads } from './log/chunked-reads.js';
import type { CommitLog } from './log/commit-log.js';
import type { CommitWriter } from './log/commit-writer.js';
import type { GenerationFence } from './log/generation-fence.js';
import type { ObjectRows } from './log/object-rows.js';
import type { OpenReads } from './log/open-reads.js';
import type { ObjectCache } from './read-cache/object-cache.js';
import type { SessionStore } from './session-store.js';
import { type BlobItems, chunkedItem } from './write/blob-items.js';
import { CommitGroup } from './write/commit-group.js';
import type { SessionCommits } from './write/session-commits.js';

/** Blobs of one commit that are read and compressed concurrently. */
const bucketCompressionsConcurrencyMax = 8;

export interface SessionEncodingsDeps {
  readonly session: string;
  readonly cache: ObjectCache;
  readonly commitLog: CommitLog;
  readonly rows: ObjectRows;
  readonly reads: Pick<OpenReads, 'begin'>;
  readonly writer: CommitWriter;
  readonly store: Pick<SessionStore, 'openStored' | 'catchUp' | 'damaged' | 'verify'>;
  readonly items: BlobItems;
  readonly commits: SessionCommits;
  readonly fence: Pick<GenerationFence, 'isSuperseded'>;
  readonly chunkedReads: Pick<ChunkedReads, 'mayBeOpen'>;
  readonly reclaim: () => Promise<void>;
}

/** A blob's chunked record. It has no manifest if it is unreadable. */
interface Chunked {
  readonly row: BlobRow;
  readonly manifest: Manifest | undefined;
}

const hasNoPath = () => false;

export class SessionEncodings {
  readonly writer: string;
  readonly reclaim: () => Promise<void>;
  readonly #group = new CommitGroup();
  readonly #inMemory = new Semaphore(bucketCompressionsConcurrencyMax);

  constructor(private readonly deps: SessionEncodingsDeps) {
    this.writer = deps.session;
    this.reclaim = deps.reclaim;
  }

  get usage(): SegmentUsage {
    return this.deps.rows.catalog.usage;
  }

  /** See `EncodableStore`. */
  get chunkedCount(): number {
    return this.deps.rows.catalog.isLoading ? Number.POSITIVE_INFINITY : this.usage.chunked;
  }

  get isCoordinator(): boolean {
    return this.deps.commitLog.isCoordinator && !this.deps.rows.catalog.isLoading;
  }

  /** Why no blob may be converted now. */
  get obstacle(): string | undefined {
    if (this.deps.rows.catalog.isLoading) return 'conversions wait until this server has loaded the blob index';
    return this.#isMetadataIncomplete ? 'conversions wait for `cairn rebuild`' : undefined;
  }

  get #isMetadataIncomplete(): boolean {
    return this.deps.fence.isSuperseded || this.deps.commitLog.difference.forgotten > 0;
  }

  /** Whether the writer is another live session, as far as this node has followed the commit log. */
  isPeer(writer: string): boolean {
    return writer !== this.writer && this.deps.commitLog.isLive(writer);
  }

  async listStored(options: StoredListOptions): Promise<StoredPage> {
    await this.deps.store.catchUp();
    return listStored(this.deps.rows.catalog, options, hasNoPath);
  }

  findStored(hash: BlobHash): StoredBlob | undefined {
    return storedBlobOf(hash, this.deps.rows.catalog.find(hash), hasNoPath);
  }

  openStored(hash: BlobHash): Promise<BlobHandle | undefined> {
    return this.deps.store.openStored(hash);
  }

  verify(hash: BlobHash, pause: Pause): Promise<unknown> {
    return this.deps.store.verify(hash, pause);
  }

  async compress(hash: BlobHash, pause: Pause): Promise<void> {
    const { rows, commits, writer } = this.deps;
    const row = rows.catalog.find(hash);
    if (!isCompressible(row)) return;
    const make = () => this.#compressed(hash, pause);
    const item = await (isInMemory(row) ? this.#group.join(() => this.#inMemory.run(make)) : make());
    if (item?.record !== undefined) await commits.convert(item as BlobItem, isCompressible);
    else if (item !== undefined) await writer.append(item);
  }

  /** The compressed blob, or the hint that it is incompressible. Undefined if the blob is gone or converted by now. */
  async #compressed(hash: BlobHash, pause: Pause): Promise<LogItem | undefined> {
    const { rows, items, writer } = this.deps;
    await writer.waitForSpace();
    await pause();
    const row = rows.catalog.find(hash);
    const handle = isCompressible(row) ? await this.openStored(hash) : undefined;
    if (row === undefined || handle === undefined) return undefined;
    const { collectable } = row;
    try {
      const item = isInMemory(row)
        ? await items.compressBytes(handle.digest, await readAll(handle), collectable, pause)
        : await items.compressLarge(handle, collectable, pause);
      return (
        item ?? { entry: { kind: 'elsewhere', hash, collectable, damaged: undefined, encoding: 'incompressible' } }
      );
    } finally {
      await handle.close();
    }
  }

  async storeChunked(
    digest: Digest,
    manifest: Manifest,
    { writer, creates, collectable }: ChunkedWrite,
  ): Promise<boolean> {
    const { commits, rows } = this.deps;
    const { hash } = digest;
    // Other nodes may release the claims of a session that has ended.
    if (writer !== this.writer) throw new CairnError('unavailable', "this node's session has ended; try again");
    if (creates) return !(await commits.store(hash, collectable, async (flag) => chunkedItem(digest, manifest, flag)));
    return commits.convert(chunkedItem(digest, manifest, rows.catalog.find(hash)?.collectable), () => true);
  }

  async manifestOf(hash: BlobHash): Promise<Manifest | undefined> {
    return (await this.#findChunked(hash))?.manifest;
  }

  async #findChunked(hash: BlobHash): Promise<Chunked | undefined> {
    const { rows, cache, reads } = this.deps;
    await rows.catalog.preload([hash]);
    const release = reads.begin();
    try {
      for (let row = rows.catalog.find(hash); row?.encoding === 'chunked'; row = rows.catalog.find(hash)) {
        const object = rows.object(row.segment);
        const read = async () => object && manifestAt(cache, hash, { object, row: row! });
        // The second attempt bypasses the cache.
        const manifest = (await read()) ?? (await read());
        if (rows.isAt(hash, row)) return { row, manifest };
      }
      return undefined;
    } finally {
      release();
    }
  }

  async needsChunks(hash: BlobHash, root: BlobHash, claimWriter: string): Promise<boolean> {
    const { commitLog, store, writer, chunkedReads } = this.deps;
    for (let waiting = writer.settle(); waiting !== undefined; waiting = writer.settle()) await waiting;
    // The claim's session was ready before it wrote the claim, so after this barrier it is either live or over.
    await store.catchUp();
    if (this.isPeer(claimWriter) || !commitLog.isWhole || this.#isMetadataIncomplete) return true;
    const chunked = await this.#findChunked(hash);
    if (chunked !== undefined && hashesEqual(chunked.manifest?.root ?? root, root)) return true;
    return chunkedReads.mayBeOpen(hash);
  }

  async markChunksLost(hash: BlobHash, root: BlobHash, cause: unknown): Promise<void> {
    const chunked = await this.#findChunked(hash);
    if (chunked?.manifest === undefined || !hashesEqual(chunked.manifest.root, root)) return;
    const error = await this.deps.store.damaged(hash, chunked.row, cause);
    if (error.code === 'unavailable') throw error;
  }
}

function isCompressible(row: BlobRow | undefined): row is BlobRow {
  return row !== undefined && !row.damaged && !row.keyRecord && !row.encoding && isCompressibleSize(row.size);
}

/** Reading such a blob whole takes fewer requests than sampling it. */
function isInMemory({ size }: BlobRow): boolean {
  return size <= bucketLimits.bucketCompressedInMemoryBytesMax;
}

async function readAll(handle: BlobHandle): Promise<Uint8Array> {
  return concatBytes(await Array.fromAsync(blobPieces(handle)));
}
