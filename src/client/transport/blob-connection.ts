// The transport interface of the blob client. Node implements it with gRPC, browsers with `fetch`.

import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import type { DeltaCalls } from './delta-calls.js';

/**
 * Makes a unary call to `/package.Service/Method` and returns the response message. `check` may throw for a response
 * that reports a failure; Node's transport then retries it like any other failed call.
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
  /** Reopens the content from the start for a retry. Not needed for in-memory bytes. */
  readonly reopen?: (() => BlobSource | Promise<BlobSource>) | undefined;
  /** Stores the blob as collectable. In browsers, large blobs are always stored as standalone. */
  readonly asParts?: boolean | undefined;
  /**
   * The minimum number of replicas on which the blob must be durable. A write always waits for a majority. Throws
   * `failed_precondition` if this exceeds the replication factor.
   */
  readonly copiesMin?: number | undefined;
}

export interface Deltas<Calls extends DeltaCalls = DeltaCalls> {
  /** False if the user has turned delta transfers off. Blobs are still promoted. */
  readonly isEnabled: boolean;
  /** Loads the client on first use. */
  client(): Promise<Calls>;
}

export interface BlobConnection {
  /** The first server's URL, on which links are built. */
  readonly url?: string | undefined;
  readonly call: Call;
  /** Undefined in browsers and between nodes. */
  readonly deltas?: Deltas | undefined;
  /** Resolves to whether the blob already existed. Throws `digest_mismatch` for wrong content, or the source's error. */
  upload(digest: Digest, source: BlobSource | Blob, options: UploadOptions): Promise<boolean>;
  /** Streams a range from one response, unverified. Leaving the loop cancels the call. */
  read(digest: Digest, range: ByteRange, signal: AbortSignal | undefined): AsyncIterable<Uint8Array>;
  /** Like `read`, but streams the range as a slice. */
  readSlice(digest: Digest, range: ByteRange, signal: AbortSignal | undefined): AsyncIterable<Uint8Array>;
  /** The number of concurrent transfers that the server recommends. */
  concurrency(): Promise<number>;
  /** Closes the connection and cancels all calls in flight. */
  close(): void;
}
