// The calls with which the blob client avoids sending what the server already has. Only Node's transport offers them.

import type { BlobHash, Digest } from '../../base/digest.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import type { Step } from '../../format/delta/plan-delta.js';
import { type HashInput, hashArgument } from '../arguments.js';

/** A stored blob, or a file version given by its manifest digest, that probably resembles the content of an upload. */
export type BaseInput = HashInput | { readonly manifest: HashInput };

export interface StoredContent {
  readonly kind: 'blob' | 'manifest';
  readonly hash: BlobHash;
}

export interface ReuseOptions {
  /** Called with a number of bytes that a delta transfer did not have to move. */
  readonly onReused?: ((bytes: number) => void) | undefined;
}

export interface DeltaUpload extends ReuseOptions {
  /** The base that shares the most with the content is used. */
  readonly bases: readonly StoredContent[];
  /** Opens the content from the start. Called more than once. */
  open(): BlobSource | Promise<BlobSource>;
  /** Opens the content from `start`, if it can seek. The result may continue beyond `end`. */
  readonly openRange?: ((start: number, end: number) => BlobSource) | undefined;
  /** Opens a local file again, unless its attributes show that it has not changed since the upload began. */
  readonly reopenIfChanged?: (() => Promise<BlobSource | undefined>) | undefined;
  /** The result of `compareBlob`, which saves a pass over the content. */
  readonly compared?: ComparedBlob | undefined;
  readonly copiesMin?: number | undefined;
  readonly onSent?: ((bytes: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface PlannedUpload {
  readonly steps: readonly Step[];
  readonly copiedBytes: number;
  /** Undefined if the steps name stored chunks. */
  readonly base: StoredContent | undefined;
}

/** The result of one pass over a blob's content. */
export interface ComparedBlob {
  readonly digest: Digest;
  /** Internal: its shape may change. Undefined if no base shares enough with the content. */
  readonly plan: PlannedUpload | undefined;
}

/** The delta of a file, as the sender of an upload session's remaining bytes. */
export interface SessionDelta {
  /** Whether the server checks all chunks of the session when `append` succeeds. */
  readonly isVerified: boolean;
  /** Makes one attempt. `onReached` gets the offset in the file up to which it has sent or named the bytes. */
  append(
    part: { readonly uploadId: string; readonly offset: number; readonly sender: string; readonly after?: string },
    onReached: ((offset: number) => void) | undefined,
  ): Promise<void>;
  /** Throws `digest_mismatch` if the content has changed since the delta was planned. */
  check(): Promise<void>;
}

export interface DeltaCalls {
  /** Hashes content while it compares it with its bases. Throws only `canceled`, and the errors of the content. */
  compareBlob(size: number, upload: DeltaUpload): Promise<ComparedBlob>;
  /**
   * Stores a blob by sending only what a base lacks, and resolves to whether it already existed. Resolves to undefined
   * if that is not worthwhile or fails, and the caller must then upload the whole blob. Throws only `canceled`, and the
   * `first_edit` refusal, which `deltaOrWhole` handles.
   */
  uploadBlob(
    digest: Digest,
    upload: DeltaUpload & { readonly asParts?: boolean | undefined },
  ): Promise<boolean | undefined>;
  /** Makes collectable blobs standalone. Returns those that must be uploaded instead. Throws only `canceled`. */
  promote(digests: readonly Digest[], options: Pick<DeltaUpload, 'copiesMin' | 'signal'>): Promise<readonly Digest[]>;
}

/** Throws `invalid_argument` for an invalid digest. */
export function baseArgument(base: BaseInput): StoredContent {
  return typeof base === 'object' && base !== null && 'manifest' in base
    ? { kind: 'manifest', hash: hashArgument(base.manifest, 'like.manifest') }
    : { kind: 'blob', hash: hashArgument(base, 'like') };
}
