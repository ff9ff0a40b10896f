// What a client of blobs needs from its connection. Node's speaks gRPC; a browser's has nothing but `fetch`.

import type { BlobSource } from '../../base/blob-store.js';
import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';

/**
 * Sends an envelope to a method, named as in `/package.Service/Method`, and returns the message of the answer. `check` may throw for an
 * answer that says that the call has failed: Node's connection then repeats it like any other.
 */
export type Call = (
  method: string,
  envelope: Uint8Array,
  signal?: AbortSignal | undefined,
  check?: (message: Uint8Array) => void,
) => Promise<Uint8Array>;

export interface UploadOptions {
  readonly signal?: AbortSignal | undefined;
  /** Called with the number of bytes handed to the connection since the last call. */
  readonly onSent?: ((bytes: number) => void) | undefined;
  /** Opens the bytes again from the start if a connection breaks. Not needed for bytes in memory. */
  readonly reopen?: (() => BlobSource | Promise<BlobSource>) | undefined;
  /** Stores the blob only as a part of something that will need it. Large blobs of web pages are stored by themselves. */
  readonly asParts?: boolean | undefined;
  /**
   * On how many nodes of a cluster the blob must be durable at least. It is always on a majority of those that keep it.
   * `failed_precondition` when fewer keep it.
   */
  readonly copiesMin?: number | undefined;
}

export interface BlobConnection {
  readonly call: Call;
  /**
   * Resolves to whether the blob was there before. Throws `digest_mismatch` if
   * the bytes are not what the digest says, and whatever the source throws.
   */
  upload(digest: Digest, source: BlobSource | Blob, options: UploadOptions): Promise<boolean>;
  /** The bytes of a range as they come, from one answer, and unchecked. Breaking off stops the server. */
  read(digest: Digest, range: ByteRange, signal: AbortSignal | undefined): AsyncIterable<Uint8Array>;
  /** The same range as a slice, unchecked, too. */
  readSlice(digest: Digest, range: ByteRange, signal: AbortSignal | undefined): AsyncIterable<Uint8Array>;
  /** The number of concurrent transfers that suits the server best. */
  concurrency(): Promise<number>;
  /** Ends the connection and all calls under way. */
  close(): void;
}
