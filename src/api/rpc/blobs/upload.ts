// Transport.Upload: a metadata message, then the blob's bytes. The blob becomes visible only when it is complete and
// matches its digest.
// This is the general handler. Binary calls normally run ../fast-path/upload.ts.

import type { HandlerContext } from '@connectrpc/connect';
import { type Digest, formatHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { BlobStore, StatOptions, WriteOptions } from '../../../base/store/blob-store.js';
import { statForUpload } from '../../../base/store/readable-blobs.js';
import type { UploadRequest } from '../../../gen/zako/v1/transport/transport_pb.js';
import type { Principal } from '../../auth/principal.js';
import { quotaOfCaller } from '../../auth/write-quota.js';
import { type Resumption, writeResumable } from '../../uploads/resumable-write.js';
import { principalOf } from '../call/call-state.js';
import { untilAborted } from '../call/until-aborted.js';
import type { BlobDeps } from './blob-deps.js';
import { fromDigestMessage } from './digest-message.js';

export type UploadDeps = Pick<BlobDeps, 'store' | 'uploads' | 'keptUntil' | 'isTier'>;

interface UploadOptions extends Pick<WriteOptions, 'signal' | 'collectable' | 'copiesMin'> {
  readonly quota: WriteOptions['quota'];
  /** Undefined unless the client can resume the upload. */
  readonly resumption?: Resumption | undefined;
}

interface Uploaded {
  readonly committedSize: bigint;
  readonly keptUntilMs: bigint;
  readonly copies: number;
}

/**
 * Throws `already_exists` before reading any chunk if the blob exists and is not empty. An upload that loses a race
 * against another succeeds.
 */
export async function upload(
  deps: UploadDeps,
  requests: AsyncIterable<UploadRequest>,
  { signal, values }: Pick<HandlerContext, 'signal' | 'values'>,
): Promise<Uploaded> {
  const messages = untilAborted(requests, signal);
  const { value: first } = await messages.next();
  const digest = declaredDigest(first);
  const chunks = new ChunkMessages(messages, digest);
  return writeUpload(deps, digest, chunks, { signal, ...writeOptionsOf(first, principalOf({ values })) });
}

export function writeOptionsOf(first: UploadRequest | undefined, principal: Principal): UploadOptions {
  const range = first?.payload.case === 'metadata' ? first.payload.value.range : undefined;
  return {
    quota: quotaOfCaller(principal),
    collectable: first?.asPart || undefined,
    copiesMin: first?.copiesMin || undefined,
    resumption: first?.resumable ? { principal, start: range && Number(range.start) } : undefined,
  };
}

/** The chunks of an upload. `failure` is the error in its messages or its connection, if any. */
export interface ChunkSource extends AsyncIterable<Uint8Array> {
  readonly failure?: unknown;
}

export async function writeUpload(
  { store, uploads, keptUntil, isTier }: UploadDeps,
  digest: Digest,
  chunks: ChunkSource,
  { signal, collectable, copiesMin, quota, resumption }: UploadOptions,
): Promise<Uploaded> {
  const until = keptUntil?.() ?? 0;
  // From here on a collectable blob is held, whether it exists or is about to be written.
  const isStored = await isPresent(store, digest, {
    copiesMin,
    intent: collectable ? 'hold' : 'keep',
    precedesWrite: !resumption?.start,
  });
  if (isStored && digest.size > 0) throw alreadyStored(digest.hash);
  try {
    const { copies = 0, existed } = await (resumption === undefined
      ? store.write(chunks, { expect: digest, signal, collectable, copiesMin, quota })
      : writeResumable({ store, uploads }, chunks, { ...resumption, digest, signal, collectable, copiesMin }));
    // A tier has left the check to its upstream.
    if (isTier && existed && digest.size > 0) throw alreadyStored(digest.hash);
    return { committedSize: BigInt(digest.size), keptUntilMs: BigInt(until), copies };
  } catch (error) {
    // The error in the client's messages is more specific than the store's resulting error.
    throw chunks.failure ?? error;
  }
}

/** Returns the digest in the first message. `first` is undefined if the stream was empty. */
export function declaredDigest(first: UploadRequest | undefined): Digest {
  if (first?.payload.case !== 'metadata') {
    throw new CairnError('failed_precondition', 'the first message of an upload must be its metadata');
  }
  const { digest: message, range } = first.payload.value;
  const digest = fromDigestMessage(message);
  refuseOversized(digest);
  if (range === undefined) return digest;
  const rest = BigInt(digest.size) - range.start;
  if ((range.start === 0n || first.resumable) && rest >= 0n && (range.length ?? rest) === rest) return digest;
  throw new CairnError('invalid_argument', 'partial uploads are not supported: send the whole blob');
}

export function refuseOversized({ size }: Digest): void {
  if (size > protocolLimits.blobBytesMax) {
    throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
  }
}

/** Whether a verified copy makes an upload unnecessary. Throws `digest_mismatch` if the blob has another size. */
export async function isPresent(store: BlobStore, { hash, size }: Digest, statOptions: StatOptions): Promise<boolean> {
  const present = await statForUpload(store, hash, { verifies: true, ...statOptions });
  if (present === undefined) return false;
  if (present.size !== size) {
    throw new CairnError('digest_mismatch', `${formatHash(hash)} has ${present.size} bytes, not ${size}`);
  }
  return true;
}

function alreadyStored(hash: Digest['hash']): CairnError {
  return new CairnError('already_exists', `${formatHash(hash)} is already stored`);
}

/** Yields the chunks, up to the declared size. Ending early does not wait for the client's next message. */
class ChunkMessages implements AsyncIterableIterator<Uint8Array, undefined>, ChunkSource {
  failure: unknown;
  #receivedBytes = 0;

  constructor(
    private readonly messages: AsyncIterableIterator<UploadRequest, undefined>,
    private readonly digest: Digest,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    try {
      const step = await this.messages.next();
      return step.done ? step : { done: false, value: this.#chunkOf(step.value) };
    } catch (error) {
      this.failure = error;
      throw error;
    }
  }

  async return(): Promise<IteratorResult<Uint8Array, undefined>> {
    await this.messages.return?.();
    return { done: true, value: undefined };
  }

  #chunkOf(request: UploadRequest): Uint8Array {
    const chunk = chunkOf(request);
    this.#receivedBytes += chunk.length;
    refuseExcess(this.digest, this.#receivedBytes);
    return chunk;
  }
}

export function chunkOf({ payload }: UploadRequest): Uint8Array {
  if (payload.case === 'chunk') return payload.value;
  const what = payload.case === 'metadata' ? 'a second metadata message' : 'a message without payload';
  throw new CairnError('invalid_argument', `expected a chunk, got ${what}`);
}

export function refuseExcess({ size }: Pick<Digest, 'size'>, receivedBytes: number): void {
  if (receivedBytes > size) throw new CairnError('digest_mismatch', `more bytes than the ${size} declared`);
}
