// Uploads one blob as a stream of chunks. Uploading a blob that already exists succeeds. With `failover`, a large
// blob whose source can be read again is resumable.

import { slicesOf } from '../../base/bytes.js';
import { type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { freeBuffer } from '../../base/node/buffers.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import type { GrpcCalls } from '../grpc/grpc-connection.js';
import { RequestEnvelopes } from '../grpc/request-envelopes.js';
import type { UploadOptions } from '../transport/blob-connection.js';
import { uploadFailure } from '../transport/connection-failure.js';
import { toCairnError } from '../transport/error-codes.js';
import { decodeCommittedSize, encodeChunk, encodeOffsetRequest, encodeUpload } from '../transport/message.js';
import { type Failover, resumeUpload } from './resume-upload.js';

/** Resolves to whether the blob already existed. Throws `digest_mismatch` for wrong content, or the source's error. */
export async function upload(
  open: GrpcCalls['open'],
  digest: Digest,
  source: BlobSource | Blob,
  { signal, onSent, reopen, ...writeOptions }: UploadOptions,
  failover?: Failover,
): Promise<boolean> {
  const again = source instanceof Uint8Array || source instanceof Blob ? () => source : reopen;
  const isResumable =
    failover !== undefined && again !== undefined && digest.size >= gatewayLimits.resumableBlobBytesMin;
  let isFirst = true;
  let sourceFailure: { readonly error: unknown } | undefined;
  let reportedBytes = 0;
  async function* chunks(start: number): AsyncGenerator<Uint8Array> {
    try {
      const bytes = isFirst || again === undefined ? source : await again();
      isFirst = false;
      yield* chunksOf(bytes, start);
    } catch (error) {
      sourceFailure = { error };
      throw error;
    }
  }
  async function* envelopes(start: number | undefined): AsyncGenerator<Uint8Array> {
    yield encodeUpload(digest, { ...writeOptions, isResumable, start });
    let sentBytes = start ?? 0;
    for await (const chunk of chunks(sentBytes)) {
      yield encodeChunk(chunk);
      sentBytes += chunk.length;
      if (sentBytes <= reportedBytes) continue;
      onSent?.(sentBytes - reportedBytes);
      reportedBytes = sentBytes;
    }
  }
  async function send(via: GrpcCalls['open'], start?: number): Promise<number> {
    const request = new RequestEnvelopes(() => envelopes(start), again !== undefined, freeEnvelope);
    try {
      const response = await via({ method: '/zako.v1.transport.Transport/Upload', envelopes: request, signal });
      return decodeCommittedSize(await response.only());
    } finally {
      // After an early response, the source is still open.
      request.close();
    }
  }
  const getOffset = (via: GrpcCalls['open']) => getUploadOffset(via, digest, { ...writeOptions, signal });
  const hasSourceFailed = () => sourceFailure !== undefined;
  try {
    const committedSize = await (isResumable
      ? resumeUpload(failover, { send, getOffset, hasSourceFailed, signal })
      : send(open));
    if (committedSize !== digest.size) {
      throw new CairnError('internal', `the server stored ${committedSize} of ${digest.size} bytes`);
    }
    // The empty blob always exists, although the server reports its upload as new.
    return digest.size === 0;
  } catch (error) {
    // Do not misreport the source's error as a server error.
    if (sourceFailure !== undefined && !signal?.aborted) throw sourceFailure.error;
    const failure = toCairnError(error, signal);
    if (failure.code === 'already_exists') return true;
    const wasAccepted = reportedBytes > clientLimits.uploadChunkBytes;
    if (failure.code !== 'invalid_argument') throw wasAccepted ? uploadFailure(failure) : failure;
    // The request is well-formed, so `invalid_argument` means that the content did not match the digest.
    throw new CairnError('digest_mismatch', `${formatHash(digest.hash)}: ${failure.message}`, { cause: failure });
  }
}

/** Each envelope is a copy of the source's bytes, in a buffer of its own. */
function freeEnvelope({ buffer }: Uint8Array): void {
  freeBuffer(new Uint8Array(buffer));
}

/** The offset at which an interrupted upload with these options can resume. */
export async function getUploadOffset(
  open: GrpcCalls['open'],
  digest: Digest,
  { signal, asParts, copiesMin }: UploadOptions,
): Promise<number> {
  const envelopes = encodeOffsetRequest(digest, { asParts, copiesMin });
  const response = await open({ method: '/cairn.v1.BlobService/GetUploadOffset', envelopes, signal });
  return Math.min(decodeCommittedSize(await response.only()), digest.size);
}

/** Splits the source, from `start`, into chunks of at most `uploadChunkBytes`. The protocol does not allow empty ones. */
async function* chunksOf(source: BlobSource | Blob, start: number): AsyncGenerator<Uint8Array> {
  const pieces = source instanceof Uint8Array ? [source] : source instanceof Blob ? slicesOf(source) : source;
  let bytesToSkip = start;
  for await (const piece of pieces) {
    for (let at = bytesToSkip; at < piece.length; at += clientLimits.uploadChunkBytes) {
      yield piece.subarray(at, at + clientLimits.uploadChunkBytes);
    }
    bytesToSkip = Math.max(0, bytesToSkip - piece.length);
  }
}
