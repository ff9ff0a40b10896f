// The interface through which a server changes how its blobs are stored, without changing the blobs. The local store and
// the bucket implement it; `src/savings` decides what to convert, and when. Every change is atomic: after a crash the
// blob has its old form or its new one. A change never brings back a blob that was deleted meanwhile.

import type { BlobHash, Digest } from '../../../base/digest.js';
import type { BlobHandle, BlobStore, Collectable } from '../../../base/store/blob-store.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import type { BlobUses } from './blob-uses.js';
import type { StoredBlob, StoredListOptions, StoredPage } from './stored-blobs.js';

/** Awaited between steps of about a millisecond. The work stops if it rejects. */
export type Pause = () => Promise<void>;

export interface StoredSpace {
  /** The total size of the blobs, without the chunks that the server has cut from them. */
  readonly logicalBytes: number;
  /** What the blobs take after compression and chunk sharing. Excludes the index, and space not reclaimed yet. */
  readonly storedBytes: number;
}

export interface EncodingListener {
  /** A chunked blob was deleted or replaced, so its claim may no longer be needed. */
  onUnchunked(hash: BlobHash): void;
  /** A blob was found damaged. It may be a chunk. */
  onDamaged(): void;
  /** Such changes may have gone unreported, or a writer has ended and left its claims behind. */
  onMissedChanges(): void;
}

export interface ChunkedWrite {
  /** The `writer` that has claimed the chunks. The call fails with `unavailable` if the store has another one by now. */
  readonly writer: string;
  /** Stores a blob, like a client's write. Without it, the call only converts a blob that exists. */
  readonly creates?: true | undefined;
  /** With `creates`: as in `WriteOptions`. */
  readonly collectable?: Collectable | undefined;
}

export interface ColdBlobs {
  isCold(hash: BlobHash): boolean;
  readonly pause: Pause;
}

/** Compresses the blobs that are records of a log, a segment at a time and in their order. */
export interface LogCompression {
  /** Whether the blob is such a record. */
  has(hash: BlobHash): boolean;
  /** A thorough survey accepts nearly any gain. Surveys must not overlap. */
  survey(cold: ColdBlobs, isThorough: boolean): LogSurvey;
  /** Makes compaction compress too, unless `findCold` returns undefined for a segment. */
  joinCompaction(findCold: () => ColdBlobs | undefined): void;
  /** Describes the dead space that compaction cannot free now. */
  obstacles(): Promise<string[]>;
}

export interface LogSurvey {
  /** Takes each cold, plain blob of the log, in any order. */
  add(hash: BlobHash): Promise<void>;
  /** Rewrites each segment that gains enough, if `mayCopy` allows its live bytes. Returns false if work is left. */
  finish(mayCopy: (bytes: number) => Promise<boolean>): Promise<boolean>;
}

export interface EncodableStore {
  /** Absent if the store has no log of its own. */
  readonly logCompression?: LogCompression;
  readonly space: StoredSpace;
  /** The number of chunked blobs, including damaged ones. Infinite while the store is still loading its index. */
  readonly chunkedCount: number;
  readonly uses: Pick<BlobUses, 'tick' | 'idleSeconds' | 'deferTo'>;
  /** The name under which this process claims chunks. No other process uses it at the same time. */
  readonly writer: string;
  listStored(options: StoredListOptions): Promise<StoredPage>;
  /** Undefined if the blob is missing. */
  findStored(hash: BlobHash): StoredBlob | undefined;
  /** Like `BlobStore.open`, but does not count as a use. */
  openStored(hash: BlobHash): Promise<BlobHandle | undefined>;
  /** Reads the blob, and quarantines it if it is damaged or lacks its hash. Does not count as a use. */
  verify(hash: BlobHash, pause: Pause): Promise<unknown>;
  /** Compresses a plain blob, or marks it as incompressible. Does nothing for other blobs. */
  compress(hash: BlobHash, pause: Pause): Promise<void>;
  /**
   * Stores the blob as a reference to its chunks, which the caller has verified and claimed. This also clears a damage
   * mark. Returns false if the blob is gone, its path is known, or, with `creates`, it already exists.
   */
  storeChunked(digest: Digest, manifest: Manifest, options: ChunkedWrite): Promise<boolean>;
  /** The manifest of a chunked blob, damaged or not. Undefined for other blobs, and if the record is unreadable. */
  manifestOf(hash: BlobHash): Promise<Manifest | undefined>;
  /**
   * False only if neither a record that could survive a crash nor an open handle relies on this manifest, and the claim's
   * `writer` is not another process that may still write such a record.
   */
  needsChunks(hash: BlobHash, manifest: BlobHash, writer: string): Promise<boolean>;
  /** Marks a blob as damaged, provided that it is still stored as the chunks of this manifest. */
  markChunksLost(hash: BlobHash, manifest: BlobHash, cause: unknown): Promise<void>;
  /** Frees the space of the records that conversions have replaced, or with `freesAll` all dead space of a log. */
  reclaim(freesAll?: boolean): Promise<void>;
  /** Removes the bytes of the blobs that were deleted before the call. Returns why some may be left. Absent in a bucket. */
  erase?(pause: Pause): Promise<string[]>;
  /** Calls back for each blob that a write stores as a file. Absent if other servers write to the store too. */
  watchNewFiles?(onStored: (hash: BlobHash) => void): () => void;
  /** Returns a function that unsubscribes. */
  subscribe(listener: EncodingListener): () => void;
}

/** Where a store reads the chunks of its chunked blobs. In a cluster, they may be on other nodes. */
export type ChunkSource = Pick<BlobStore, 'open'>;
