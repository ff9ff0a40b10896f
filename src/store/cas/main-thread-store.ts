// What the thread that owns a store does for other threads. They read its table and files themselves; the owner
// answers what they cannot find out, and commits the blobs that they have hashed and spooled. The calls can be sent
// as messages. The owner does not hash blobs again, so its callers must have checked them against their digests.

import type {
  DeleteOptions,
  Durability,
  ListOptions,
  NamedBlob,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/blob-store.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import type { KeyRecord } from '../../base/key-record-store.js';
import type { LogPosition } from '../../lib/log/record.js';
import type { BlobRow, ShardBuffer, SharedTable } from './rows/blob-table.js';

/** A change that the owner reports to the other threads as it happens. */
export type SharedChange =
  | { readonly kind: 'moved'; readonly shard: number; readonly to: ShardBuffer }
  | { readonly kind: 'segment-removed'; readonly segment: number }
  /** The blob was deleted, or has a new file. New readers must not get the old file, even if it is still open. */
  | { readonly kind: 'large-blob-removed'; readonly hash: BlobHash }
  /** While the disk is full, nothing new is stored. */
  | { readonly kind: 'full'; readonly isFull: boolean };

/** What a thread needs to read a store that another thread owns. */
export interface SharedDeps {
  /** The store's data directory. */
  readonly directory: string;
  readonly logDirectory: string;
  readonly durability: Durability;
  readonly table: SharedTable;
  /** Whether the disk was full when the store was shared. */
  readonly isFull: boolean;
  /** The thread begins the names of its temporary files with this. */
  readonly temporaryPrefix: string;
}

/** A store as it is shared with one thread. */
export interface StoreShare {
  readonly deps: SharedDeps;
  readonly owner: MainThreadStore;
  /** Call it when the thread has died. Waits for the commits that the thread requested, and removes its temporary files. */
  end(): Promise<void>;
}

export type CommitOptions = Pick<WriteOptions, 'collectable'>;

export interface MainThreadStore {
  /** For each blob, in order: its current row, or undefined if there is no such blob. */
  find(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]>;
  /**
   * Commits a large blob. `path` is its temporary file, which need not be synced,
   * and belongs to the owner from the call on. `checksums` is its checksum table.
   */
  commitLarge(digest: Digest, path: string, checksums: Uint8Array, options?: CommitOptions): Promise<WriteResult>;
  /** Commits many blobs, whose bytes the caller has checked. */
  commitMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]>;
  /** Resolves when the blob is stored, or at once if it already is. Undefined if the signal is raised first. */
  stored(hash: BlobHash, signal: AbortSignal): Promise<Digest | undefined>;
  /** Reports that the copy of a blob at this place is damaged, as `reason` says. Resolves when it no longer counts. */
  damaged(hash: BlobHash, copy: LogPosition, reason: string): Promise<void>;
  delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]>;
  list(options: ListOptions): Promise<Digest[]>;
  usage(): Promise<StoreUsage>;
  /** Finds out whether a full disk has room again. If it has, all threads are told. */
  checkFreeSpace(): Promise<void>;
  /** As `KeyRecordStore.write` and `KeyRecordStore.written`. */
  writeNotes(keyRecords: readonly KeyRecord[]): Promise<void>;
  keyRecordWritten(key: BlobHash, signal: AbortSignal): Promise<void>;
}
