// Sends one blob to the server as a stream of chunks. If the server has it already, that is a success.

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

/**
 * Resolves to whether the blob was there before. Throws `digest_mismatch` if
 * the bytes are not what the digest says, and whatever the source throws.
 */
export async function upload(
  open: GrpcCalls['open'],
  digest: Digest,
  source: BlobSource | Blob,
  { signal, onSent, reopen, ...wishes }: UploadOptions,
): Promise<boolean> {
  const again = source instanceof Uint8Array || source instanceof Blob ? () => source : reopen;
  let isFirst = true;
  let sourceFailure: { readonly error: unknown } | undefined;
  let toldBytes = 0;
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
    yield encodeUpload(digest, wishes);
    let sentBytes = 0;
    for await (const chunk of chunks()) {
      yield encodeChunk(chunk);
      sentBytes += chunk.length;
      if (sentBytes <= toldBytes) continue;
      onSent?.(sentBytes - toldBytes);
      toldBytes = sentBytes;
    }
  }
  const request = new RequestEnvelopes(envelopes, again !== undefined);
  try {
    const answer = await open({
      method: '/zako.v1.transport.Transport/Upload',
      envelopes: request,
      signal,
    });
    const committedSize = decodeCommittedSize(await answer.only());
    if (committedSize !== digest.size) {
      throw new CairnError('internal', `the server stored ${committedSize} of ${digest.size} bytes`);
    }
    // The empty blob is always there, although its upload succeeds like a first one.
    return digest.size === 0;
  } catch (error) {
    // The source's error must not be taken for the server's.
    if (sourceFailure !== undefined && !signal?.aborted) throw sourceFailure.error;
    const failure = toCairnError(error, signal);
    if (failure.code === 'already_exists') return true;
    if (failure.code !== 'invalid_argument') throw failure;
    // The request itself is well formed, so the server must have refused the bytes.
    throw new CairnError('digest_mismatch', `${formatHash(digest.hash)}: ${failure.message}`, { cause: failure });
  } finally {
    // After an early answer, the source has not been read to its end.
    request.close();
  }
}

/** The source in pieces of at most `uploadChunkBytes`, none empty: the protocol has no empty chunk. */
async function* chunksOf(source: BlobSource | Blob): AsyncGenerator<Uint8Array> {
  const pieces = source instanceof Uint8Array ? [source] : source instanceof Blob ? slicesOf(source) : source;
  for await (const piece of pieces) {
    for (let start = 0; start < piece.length; start += limits.uploadChunkBytes) {
      yield piece.subarray(start, start + limits.uploadChunkBytes);
    }
  }
}
