// What compression at rest and chunk sharing need from a backend.

import type { BlobHash, Digest } from '../base/digest.js';
import type { WriteOptions, WriteResult } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import type { ChunkSource, EncodableStore, StoredSpace } from '../store/cas/encoding/encodable-store.js';

/** How the writer of a claim relates to this process. */
export type WriterStatus =
  /** The writer is this process, or an earlier one that used the same store. */
  | 'own'
  /** Another running server, which writes to the same store. */
  | 'peer'
  /** Another store of the cluster. */
  | 'replica'
  /** Another store of the cluster, whose node is offline. */
  | 'offline'
  /** A store that is no longer in the cluster. */
  | 'departed';

export interface SavingsBackend {
  /** The blobs that this server can convert: those on its disk, or all in a bucket. */
  readonly store: EncodableStore;
  /** The source from which `store` reads chunks. */
  readonly chunks: ChunkSource;
  /** Allows the conversion of a blob whose path a program may know. Undefined if blobs have no paths. */
  readonly forgetPath?: ((hash: BlobHash) => Promise<void>) | undefined;
  /** Set if the store ignores `StatOptions.verifies`. */
  readonly trustsCopies?: true;
  /** Set for a bucket, where deleted blobs take space until their objects are repacked and expire. */
  readonly freesSpaceLater?: true;
  /** Why the store itself allows no conversions now, if it can have such a reason. */
  readonly obstacle?: (() => string | undefined) | undefined;
  /** For a store that other metadata may own: resolves once this server knows that none does, and fails otherwise. */
  readonly untilVerified?: (() => Promise<void>) | undefined;
  /** For a store that pays for each commit: how many blobs, of up to which size, a pass compresses for one. */
  readonly compressionBatch?: { readonly countMax: number; readonly blobBytesMax: number } | undefined;
  /** For a replica: calls the listener when it has caught up with changes that it had missed. Returns its removal. */
  readonly onCaughtUp?: ((listener: () => void) => () => void) | undefined;
  /** For a replica: the store awaits `confirm` before it drops an upload as a duplicate of a chunked blob, or expands one. */
  readonly confirmClaimsWith?: ((confirm: (hash: BlobHash) => Promise<void>) => void) | undefined;
  /** For a replica: whether it may still have blobs that the cluster has deleted. */
  readonly mayHaveMissedDeletes?: (() => boolean) | undefined;
  writerStatus(writer: string): WriterStatus;
  /** Whether this server does the background work. Of the servers that share a bucket, only one does. */
  worksInBackground(): boolean;
  /** Undefined while the blobs have no replicas on other nodes. */
  replicas(): Replicas | undefined;
}

export interface Replicas {
  /** The number of replicas that a new chunk must reach. Undefined while some of them are down or stale. */
  readonly required: number | undefined;
  /** The other nodes of the cluster. */
  readonly others: readonly OtherNode[];
  holdersOf(hash: BlobHash): readonly string[];
  /** Deletes this node's replica only, unless an upload has replaced the damaged copy. */
  drop(hash: BlobHash): Promise<void>;
  /** A quorum write, in which `write` stores the blob on one node. */
  writeEach(
    hash: BlobHash,
    options: Pick<WriteOptions, 'collectable' | 'copiesMin' | 'signal'>,
    write: (nodeId: string, signal: AbortSignal) => Promise<WriteResult>,
  ): Promise<WriteResult>;
  /** Runs this node's part of such a write. Throws `conflict` unless the node is a replica of the blob. */
  admit<T>(hash: BlobHash, write: () => Promise<T>): Promise<T>;
}

export interface OtherNode extends NodeSavings {
  readonly nodeId: string;
  readonly isOnline: boolean;
  /** False for a node whose flags keep edited blobs whole. */
  readonly takesChunked: boolean;
}

/** Whether every other node accepts `takeChunked`. */
export function allTakeChunked(backend: Pick<SavingsBackend, 'replicas'>): boolean {
  return backend.replicas()?.others.every(({ takesChunked }) => takesChunked) ?? true;
}

/** The work that `cairn gc` asks of `Savings`. */
export type SavingStep = 'check-claims' | 'release-claims' | 'share' | 'compress';

export interface StepOptions {
  /** Also converts the blobs whose paths programs may know. */
  readonly forgetPaths?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface StepResult extends StoredSpace {
  /** The total size of the blobs that stay plain because programs may know their paths. */
  readonly keptPathBytes: number;
  /** Why the step left work undone, if it did. */
  readonly obstacle: string | undefined;
}

/** Bytes that an edited blob has copied from its base. */
export interface CopiedRange {
  /** The offset in the edited blob. */
  readonly start: number;
  readonly baseStart: number;
  readonly length: number;
}

export interface ShareOptions {
  /** The sizes of the chunks, if a client chose them. */
  readonly lengths?: readonly number[] | undefined;
  /** A chunked edit of this blob, about how many bytes of its chunks this one has too, and where. */
  readonly relative?:
    | { readonly hash: BlobHash; readonly sharedBytes: number; readonly copies: readonly CopiedRange[] }
    | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The calls that act on one node's store. */
export interface NodeSavings {
  /** Stores a blob as chunks now, if the node has it and may. `isDeferred` says that it has met an obstacle that may pass. */
  shareBlob(hash: BlobHash, options: ShareOptions): Promise<{ readonly isDeferred: boolean }>;
  /** Stores a new blob. The caller has verified that the chunks form it, and holds them. */
  takeChunked(
    digest: Digest,
    manifest: Manifest,
    options: Pick<WriteOptions, 'collectable' | 'signal'>,
  ): Promise<Pick<WriteResult, 'existed'>>;
}
