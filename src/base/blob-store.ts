// The one interface of everything that holds blobs: on this disk, in memory, behind the network, or
// around another store. Absence is `undefined`, never an exception. Every store promises its callers:
//   - a blob whose `write` was answered can be read back, byte for byte, until it is deleted;
//   - what `open` yields is verified before it leaves: damage is the error `corrupt`, never wrong bytes;
//   - a blob known to be damaged is missing to `stat`, `list` and every write, which stores it anew. `open`
//     still yields it, so that its undamaged parts can be read; `delete` deletes it, and `usage` counts it;
//   - the empty blob is always there, cannot be deleted, and is never listed or counted;
//   - a blob written as a part (of a file, say) can be read like any other. Its writer deletes it when nothing needs it any
//     more. Written without `collectable` as well, it is kept for its own sake. A store may treat parts like other blobs;
//   - all methods may be called concurrently.

import type { BlobHash, Digest } from './digest.js';
import type { CairnError } from './errors.js';
import type { ExpectedBlob } from './expected-blob.js';
import type { ByteRange } from './range.js';

export interface BlobStat {
  /** Length of the blob in bytes. */
  readonly size: number;
}

export interface StatOptions {
  /**
   * What the caller will do with a blob that exists. A plain reader gives no intent.
   *   - `keep`: it skips the upload and expects the blob to stay. Collectable blobs count as missing; a cache grants a lease.
   *   - `hold`: it is about to reference the blob. Collectable blobs count, and stay until the caller's hold ends.
   */
  readonly intent?: 'keep' | 'hold' | undefined;
  /** Leaves out blobs that fewer nodes have. `failed_precondition` where blobs never are on so many. */
  readonly copiesMin?: number | undefined;
}

/** How safe a blob was when the write was answered: on disk, or only handed to the operating system. */
export type Durability = 'disk' | 'memory';

export interface WriteOptions {
  /** What the bytes must be. Anything else fails with `digest_mismatch` and leaves nothing behind. */
  readonly expect?: ExpectedBlob | undefined;
  /** How many bytes will come, where that is known and `expect` does not say it. */
  readonly size?: number | undefined;
  /** The blob is only needed as a part of something else. A blob that is kept for its own sake stays that. */
  readonly collectable?: true | undefined;
  /**
   * On how many nodes at least the blob must be durable before the answer. A store may wait for more; `failed_precondition`
   * where blobs never are on so many.
   */
  readonly copiesMin?: number | undefined;
  /** Ends the write with `canceled` and leaves nothing behind. */
  readonly signal?: AbortSignal | undefined;
}

/** A blob in memory with the digest it must have. The bytes must not change until the write is answered. */
export interface NamedBlob {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
}

export interface WriteManyOptions {
  /** The same as for `write`. The parts stay as long as a hold goes on that the caller has begun. */
  readonly collectable?: true | undefined;
  /** The same as for `write`. */
  readonly copiesMin?: number | undefined;
  /** Once it is raised, blobs whose write has not begun are answered with `canceled` and leave nothing behind. */
  readonly signal?: AbortSignal | undefined;
}

export interface WriteResult {
  readonly digest: Digest;
  /** The blob was there before, or another writer of the same bytes committed first. */
  readonly existed: boolean;
  readonly durability: Durability;
  /** On how many nodes of a cluster it is durable; undefined where there is one. */
  readonly copies?: number | undefined;
}

/**
 * Bytes handed to `write`. An array must not change until the write is answered. The
 * store reads each piece of a stream before it asks for the next, and does not keep it.
 */
export type BlobSource = Uint8Array | AsyncIterable<Uint8Array>;

/** A blob held open: it stays readable until closed, even if it is deleted meanwhile. */
export interface BlobHandle {
  readonly digest: Digest;
  /** The file on this machine that holds this blob alone, for reading only; undefined when there is none. */
  readonly localPath: string | undefined;
  /**
   * Returns the verified bytes of a range inside the blob, at most `readBytesMax` long. The caller owns the
   * buffer. `corrupt` when the bytes on disk are not those that were written. The answer may lie in `scratch`
   * if that has room for all blocks that the range touches; reusing the same memory makes many reads faster.
   */
  read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array>;
  /** May be called again. Reading after it is a programming error. */
  close(): Promise<void>;
}

export interface DeleteOptions {
  /** Also delete blobs that files, uploads, named trees or pins need, in a store that protects those. */
  readonly force?: boolean | undefined;
  /** Leaves blobs alone that are kept for their own sake. */
  readonly collectableOnly?: true | undefined;
  /** Asked about each blob when nobody can find it any more. If somebody counts on it, it stays. */
  readonly isHeld?: ((hash: BlobHash) => boolean) | undefined;
}

export interface ListOptions {
  /** List only hashes greater than this one. */
  readonly after?: BlobHash | undefined;
  readonly limit: number;
  readonly collectableOnly?: true | undefined;
}

export interface StoreUsage {
  readonly blobs: number;
  /** Sum of the blobs' sizes. */
  readonly bytes: number;
}

/** What those use who store blobs under their names and read them, whichever hash function the names are from. */
export type NamedBlobs = Pick<BlobStore, 'stat' | 'open' | 'readNow' | 'write' | 'writeMany'>;

export interface BlobStore {
  /** One answer for each hash, in order. */
  stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]>;
  open(hash: BlobHash): Promise<BlobHandle | undefined>;
  /**
   * Copies a small blob, verified, to the beginning of `target`, and returns how long it is. Undefined where that would take more
   * than a moment, where the blob is not there or damaged, or has no room: then `open` tells. Only some stores can do this.
   */
  readNow?(hash: BlobHash, target: Uint8Array): number | undefined;
  /** Resolves when the blob is as durable as the result says, and visible to every later call. */
  write(source: BlobSource, options?: WriteOptions): Promise<WriteResult>;
  /**
   * Writes many small blobs that are in memory, each as if by `write` with its digest as `expect`. Returns one result for
   * each, in order; a failed blob has its error there. Of equal blobs all but one existed. The caller limits their total size.
   */
  writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]>;
  /**
   * Returns for each hash, in order, whether the blob was there. Open handles stay readable.
   * Fails with `failed_precondition`, and deletes nothing, when something needs one of the blobs.
   */
  delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]>;
  /** In order of hash; fewer than `limit` means the end. */
  list(options: ListOptions): Promise<Digest[]>;
  usage(): Promise<StoreUsage>;
  /** Waits for writes under way; later calls fail with `unavailable`. */
  close(): Promise<void>;
}
