// Uploads one blob as a stream of chunks. Uploading a blob that already exists succeeds.

import type { BlobSource } from '../../base/blob-store.js';
import { slicesOf } from '../../base/bytes.js';
import type { Digest } from '../../base/digest.js';
import { formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { GrpcCalls } from '../grpc/grpc-connection.js';
import { RequestEnvelopes } from '../grpc/request-envelopes.js';
import type { UploadOptions } from '../transport/blob-connection.js';
import { toCairnError } from '../transport/error-codes.js';
import { decodeCommittedSize, encodeChunk, encodeUpload } from '../transport/message.js';

/** Resolves to whether the blob already existed. Throws `digest_mismatch` for wrong content, or the source's error. */
export async function upload(
  open: GrpcCalls['open'],
  digest: Digest,
  source: BlobSource | Blob,
  { signal, onSent, reopen, ...writeOptions }: UploadOptions,
): Promise<boolean> {
  const again = source instanceof Uint8Array || source instanceof Blob ? () => source : reopen;
  let isFirst = true;
  let sourceFailure: { readonly error: unknown } | undefined;
  let reportedBytes = 0;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      const bytes = isFirst || again === undefined ? source : await again();
      isFirst = false;
      yield* chunksOf(bytes);
    } catch (error) {
      sourceFailure = { error };
      throw error;
    }
  }
  async function* envelopes(): AsyncGenerator<Uint8Array> {
    yield encodeUpload(digest, writeOptions);
    let sentBytes = 0;
    for await (const chunk of chunks()) {
      yield encodeChunk(chunk);
      sentBytes += chunk.length;
      if (sentBytes <= reportedBytes) continue;
      onSent?.(sentBytes - reportedBytes);
      reportedBytes = sentBytes;
    }
  }
  const request = new RequestEnvelopes(envelopes, again !== undefined);
  try {
    const response = await open({
      method: '/zako.v1.transport.Transport/Upload',
      envelopes: request,
      signal,
    });
    const committedSize = decodeCommittedSize(await response.only());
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
    if (failure.code !== 'invalid_argument') throw failure;
    // The request is well-formed, so `invalid_argument` means that the content did not match the digest.
    throw new CairnError('digest_mismatch', `${formatHash(digest.hash)}: ${failure.message}`, { cause: failure });
  } finally {
    // After an early response, the source is still open.
    request.close();
  }
}

/** Splits the source into chunks of at most `uploadChunkBytes`. The protocol does not allow empty chunks. */
async function* chunksOf(source: BlobSource | Blob): AsyncGenerator<Uint8Array> {
  const pieces = source instanceof Uint8Array ? [source] : source instanceof Blob ? slicesOf(source) : source;
  for await (const piece of pieces) {
    for (let start = 0; start < piece.length; start += limits.uploadChunkBytes) {
      yield piece.subarray(start, start + limits.uploadChunkBytes);
    }
  }
}
