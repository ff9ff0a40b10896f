// The interface of every blob store: local, in-memory, remote, or a decorator of another store. A missing blob is
// `undefined`, never an exception. Every store guarantees:
//   - An acknowledged write can be read back, byte for byte, until the blob is deleted.
//   - Reads are verified: damaged data fails with `corrupt` and is never returned.
//   - `stat`, `list` and writes treat a blob known to be damaged as missing, so a write replaces it. `open` still
//     returns it, so that intact ranges can be read; `delete` deletes it, and `usage` counts it.
//   - The empty blob always exists, cannot be deleted, and is never listed or counted.
//   - A collectable blob (a file's chunk, say) is read like any other, but may be garbage-collected once nothing
//     references it. Any write without `collectable` makes it standalone. A store may treat all blobs as standalone.
//   - All methods may be called concurrently.

import type { BlobHash, Digest } from '../digest.js';
import type { CairnError } from '../errors.js';
import type { NamespaceQuota } from '../names/namespace.js';
import type { ByteRange } from '../range.js';
import { mib } from '../units.js';
import type { ExpectedBlob } from './expected-blob.js';
import type { KeyRecord } from './key-record-store.js';

export interface BlobStat {
  /** Length of the blob in bytes. */
  readonly size: number;
  /** Set if a cache has not leased the blob, although the caller gave an intent. */
  readonly isUnleased?: true;
}

/**
 * What a cache does for a blob in place of granting a lease.
 *   - `reader`: it grants the lease only within the budget of read-only callers, and otherwise records a use.
 *   - `use`: it records a use, for the LRU order.
 *   - `none`: nothing, as for a backup.
 */
export type Protection = 'reader' | 'use' | 'none';

export interface OpenOptions {
  /** The read is no use of the blob, and leaves a cache's LRU order unchanged. */
  readonly isBackground?: true | undefined;
  /**
   * A hint of what the caller will read, which a disk or a tier requests with its lookup. A tier's default is everything.
   * It may exceed the blob, and is empty if it is not known yet.
   */
  readonly range?: ByteRange | undefined;
  /** A hint that the caller will serve `range` as a slice. */
  readonly asSlice?: boolean | undefined;
  /** The caller has no use for the intact blocks of a blob that is known to be damaged, so the store may report it as missing. */
  readonly intactOnly?: true | undefined;
  /** The caller serves no bytes, but examines the copy. It also gets one that is known to have other content. */
  readonly isInspection?: true | undefined;
}

export interface StatOptions {
  /**
   * What the caller will do with a blob that exists. A plain reader gives no intent.
   *   - `keep`: it skips the upload and expects the blob to stay. Collectable blobs count as missing; a cache grants a lease.
   *   - `hold`: it is about to reference the blob. Collectable blobs count, and stay until the caller's hold ends.
   */
  readonly intent?: 'keep' | 'hold' | undefined;
  /** Matters only with an intent. */
  readonly protection?: Protection | undefined;
  /**
   * The caller will write a missing blob, and drop the upload of an existing one. So a tier may report one as missing without
   * asking its upstream, and a disk checks that the files of a large or chunked one exist.
   */
  readonly precedesWrite?: boolean | undefined;
  /** The caller has the bytes, or is receiving them. A disk reads its copy, and reports it as missing unless it proves intact. */
  readonly verifies?: boolean | undefined;
  /** A hint for a tier that the caller will read these blobs, which have these sizes, for one response. */
  readonly willRead?: readonly Digest[] | undefined;
  /** A hint to treat the chunks that the server has cut from blobs as missing. */
  readonly withoutChunks?: true | undefined;
  /** Treats blobs with fewer replicas as missing. `failed_precondition` if this exceeds the replication factor. */
  readonly copiesMin?: number | undefined;
}

/** Where a blob was when its write was acknowledged: synced to disk, or only handed to the operating system. */
export type Durability = 'disk' | 'memory';

/**
 * Allows GC to delete a blob once it is unreferenced. `chunk` is for a chunk that the server has cut from a blob to share
 * it. It differs from `true` only in that its size does not count as usage, since the blob's size already does.
 */
export type Collectable = true | 'chunk';

export interface WriteOptions {
  /** The expected hash and size. A mismatch fails with `digest_mismatch` and stores nothing. */
  readonly expect?: ExpectedBlob | undefined;
  /** The caller computed `expect` from these bytes, so the store need not hash them again. */
  readonly isVerified?: true | undefined;
  /**
   * The source is a stream with one piece for each block: the zstd frame that the store is to keep. Requires the size in
   * `expect`, and a `CopyTarget` that takes frames.
   */
  readonly isFrames?: true | undefined;
  /** For a write by SHA-256: verifies the whole source, even if a concurrent write stores the blob first. */
  readonly readsAll?: true | undefined;
  /** The size of the source, if it is known and `expect` does not give it. */
  readonly size?: number | undefined;
  /** The blob is a self-contained value, on which no client relies. A cache records a use instead of a lease. */
  readonly isValue?: true | undefined;
  /** The quota that a stream must fit. The server's admission step applies it, and other stores ignore it. */
  readonly quota?: NamespaceQuota | undefined;
  /** An existing standalone blob stays standalone. */
  readonly collectable?: Collectable | undefined;
  /**
   * Replicas on which the blob must be durable before the write is acknowledged. A store may wait for more.
   * `failed_precondition` if this exceeds the replication factor.
   */
  readonly copiesMin?: number | undefined;
  /**
   * A hint. A store whose log also has the key records may call this with the verified digest, and then commits the
   * returned record together with the blob. Otherwise the caller writes the record afterwards.
   */
  readonly keyRecordOf?: ((digest: Digest) => Promise<KeyRecord | undefined>) | undefined;
  /** A hint. A store that computes the digest itself calls this just before its commit, so that the caller can hold the blob. */
  readonly onVerified?: ((digest: Digest) => void) | undefined;
  /** Only a server's store stack takes this, and only with a stream. */
  readonly asChunks?: ChunksWriter | undefined;
  /** Aborts the write with `canceled`; nothing is stored. */
  readonly signal?: AbortSignal | undefined;
}

/** Stores a blob as chunks that it shares with others, in place of the backend's write. */
export interface ChunksWriter {
  /** About how many bytes its new chunks have. Undefined for a splice, which has none, and to which no limit applies. */
  readonly newBytes: number | undefined;
  write(source: AsyncIterable<Uint8Array>): Promise<WriteResult>;
}

/** An in-memory blob with its expected digest. The bytes must not change until the write completes. */
export interface NamedBlob {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
  /** For a blob of one block: the zstd frame that the caller has decompressed to `bytes`, which the store may keep. */
  readonly frame?: Uint8Array | undefined;
}

export interface WriteManyOptions {
  /** As for `write`. The blobs are retained for as long as the caller's hold lasts. */
  readonly collectable?: Collectable | undefined;
  /** As for `write`. */
  readonly isValue?: true | undefined;
  /** As for `write`. */
  readonly copiesMin?: number | undefined;
  /** The caller has computed the digests from these bytes, so the store need not. */
  readonly areVerified?: true | undefined;
  /**
   * A hint that no program will read these blobs in place, so those up to `packableBlobBytesMax` need no file. For the
   * `chunks` of a file, the limit is `packedChunkBytesMax`.
   */
  readonly packs?: true | 'chunks' | undefined;
  /** After an abort, blobs whose write has not started get `canceled` as their result and are not stored. */
  readonly signal?: AbortSignal | undefined;
}

export interface WriteResult {
  readonly digest: Digest;
  /** The blob already existed, or a concurrent writer of the same bytes committed first. */
  readonly existed: boolean;
  readonly durability: Durability;
  /** The number of durable replicas; undefined in an unreplicated store. */
  readonly copies?: number | undefined;
}

/**
 * The input of `write`. An array must not change until the write completes. The store consumes each piece of a stream
 * before it requests the next, and does not retain it.
 */
export type BlobSource = Uint8Array | AsyncIterable<Uint8Array>;

/** An open blob. It stays readable until closed, even if it is deleted meanwhile. */
export interface BlobHandle {
  readonly digest: Digest;
  /** The local file that contains only this blob, if there is one. Must not be written to. */
  readonly localPath: string | undefined;
  /**
   * Returns the verified bytes of a range within the blob, at most `readBytesMax` long. The caller owns the buffer.
   * Throws `corrupt` if the stored bytes are damaged. The result may be a view of `scratch`, if that is large enough
   * for all blocks that the range touches; reusing it speeds up repeated reads.
   */
  read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array>;
  /**
   * Present only if the blob is stored compressed. Like `read`, but returns zstd frames that decompress to the range.
   * Stored frames are returned unchanged, so a range that starts and ends at multiples of 64 KiB costs no compression.
   */
  readCompressed?: ((range: ByteRange, scratch?: Uint8Array) => Promise<Uint8Array>) | undefined;
  /** A hint that the next reads cover this range in order, so that a store with slow reads can prefetch it. */
  readonly willRead?: ((range: ByteRange) => void) | undefined;
  /** Set if the bytes arrive over a slow link: a longer read would keep a client waiting in silence. */
  readonly pieceBytesMax?: number | undefined;
  /** Present only if another server has the blob's outboard. Yields the checked slice of a range. */
  readonly readSlice?: ((range: ByteRange) => AsyncGenerator<Uint8Array, undefined>) | undefined;
  /** Idempotent. Reading afterwards is a programming error. */
  close(): Promise<void>;
}

/** A chunk, and its offset in a file. */
export interface ChunkAt {
  readonly digest: Digest;
  readonly offset: number;
}

/** Fetches a range ahead of a sequential reader. */
export interface Prefetch {
  /** The reader awaits this before each read, with the range of that read. */
  advance(range: ByteRange): Promise<void>;
  /** Cancels the requests in flight. Idempotent. */
  close(): void;
}

export interface DeleteOptions {
  /** Also deletes blobs that are referenced by files, uploads, named trees or pins, if the store protects those. */
  readonly force?: boolean | undefined;
  /** Fails with `permission_denied` if data in a write-once namespace needs one of the blobs. */
  readonly protectsWriteOnce?: boolean | undefined;
  /** The authenticated account, then those that it claims to act for. A tier reports them to its upstream. */
  readonly callers?: readonly string[] | undefined;
  /** Skips standalone blobs. */
  readonly collectableOnly?: true | undefined;
  /** Called for each blob once it is hidden from lookups. If it returns true, the blob is retained. */
  readonly isHeld?: ((hash: BlobHash) => boolean) | undefined;
}

export interface ListOptions {
  /** List only hashes greater than this one. */
  readonly after?: BlobHash | undefined;
  readonly limit: number;
  readonly collectableOnly?: true | undefined;
  /** A hint to leave out the chunks that the server has cut from blobs. */
  readonly withoutChunks?: true | undefined;
}

export interface StoreUsage {
  readonly blobs: number;
  /** Sum of the blobs' sizes, without the chunks that the server has cut from them. */
  readonly bytes: number;
  /** What the blobs take after compression and chunk sharing. Absent if that equals `bytes`. */
  readonly storedBytes?: number;
  /** What deleted blobs still take in a log, until compaction frees it. Absent if that is next to nothing. */
  readonly deadBytes?: number;
  /** The part of `deadBytes` that compaction cannot free, because its segments have damage. Absent likewise. */
  readonly stuckBytes?: number;
  /** The deleted and repacked objects that a bucket keeps for `--keep-deleted`. Absent if there are none. */
  readonly keptBytes?: number;
}

const reportedDeadBytesMin = mib;

export function storeUsage(
  blobs: number,
  bytes: number,
  storedBytes = bytes,
  deadBytes = 0,
  stuckBytes = 0,
): StoreUsage {
  return {
    blobs,
    bytes,
    ...(storedBytes !== bytes && { storedBytes }),
    ...(deadBytes >= reportedDeadBytesMin && { deadBytes }),
    ...(stuckBytes >= reportedDeadBytesMin && { stuckBytes }),
  };
}

/** The subset for reading and writing blobs by hash, whichever hash function names them. */
export interface NamedBlobs extends Pick<BlobStore, 'stat' | 'open' | 'readNow' | 'write' | 'writeMany'> {
  /** Labels hashes in messages. Undefined for BLAKE3. */
  readonly hashName?: 'sha256' | undefined;
}

export interface BlobStore {
  /** Returns one result per hash, in order. */
  stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]>;
  open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined>;
  /**
   * Optional synchronous fast path: copies a small verified blob to the start of `target` and returns its length.
   * Returns undefined if the read would be slow, or the blob is missing, damaged or too large; then use `open`.
   */
  readNow?(hash: BlobHash, target: Uint8Array): number | undefined;
  /**
   * Like `readNow`, for a non-empty range of a blob in the log. It reads the blocks that the range touches to the start of
   * `scratch`, and returns the range as a view of them. Undefined also if they do not fit, or the blob has another size.
   */
  readRangeNow?(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined;
  /** Like `BlobHandle.willRead`, for a range of a file and the chunks in it. Undefined if the store does not prefetch. */
  prefetch?(range: ByteRange, chunks: AsyncIterator<ChunkAt>): Prefetch | undefined;
  /** Resolves when the blob is as durable as the result says, and visible to every later call. */
  write(source: BlobSource, options?: WriteOptions): Promise<WriteResult>;
  /**
   * Writes many small in-memory blobs, each as if by `write` with its digest as `expect`. Returns a result or an error
   * for each, in order. Of duplicate blobs, all but one report `existed`. The caller must bound the total size.
   */
  writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]>;
  /**
   * Returns whether each blob existed, in order. Open handles stay readable. Throws `failed_precondition`, and deletes
   * nothing, if any of the blobs is referenced.
   */
  delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]>;
  /** Lists in hash order. Fewer than `limit` results mean the end. */
  list(options: ListOptions): Promise<Digest[]>;
  usage(): Promise<StoreUsage>;
  /** Waits for writes in flight. Later calls fail with `unavailable`. */
  close(): Promise<void>;
}
