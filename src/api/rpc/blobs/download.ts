// Transport.Download: streams a blob or a range in messages of bounded size. Every byte is verified before it is sent.
// This is the general handler. Most calls run ../fast-path/download.ts.

import type { HandlerContext } from '@connectrpc/connect';
import { type Digest, hashHex } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { type ByteRange, fullRange, resolveRange } from '../../../base/range.js';
import type { BlobHandle, NamedBlobs } from '../../../base/store/blob-store.js';
import type { BlobRange } from '../../../gen/zako/v1/range/range_pb.js';
import type { DownloadRequest } from '../../../gen/zako/v1/transport/transport_pb.js';
import { authorizeBlobs } from '../../auth/public-blobs.js';
import { principalOf } from '../call/call-state.js';
import { blobBlocks } from './blob-blocks.js';
import type { BlobDeps } from './blob-deps.js';
import { fromDigestMessage } from './digest-message.js';

export async function* download(
  deps: Pick<BlobDeps, 'store' | 'budget' | 'clock' | 'arePublic'>,
  request: DownloadRequest,
  { signal, values }: Pick<HandlerContext, 'signal' | 'values'>,
): AsyncGenerator<{ data: Uint8Array }, void, undefined> {
  const requested = requestedRangeOf(request);
  await authorizeBlobs(deps, principalOf({ values }), [requested.digest.hash]);
  const { handle, range } = await openRange(deps.store, requested);
  for await (const block of blobBlocks(handle, range, signal, deps)) {
    for (let start = 0; start < block.length; start += callLimits.downloadMessageBytesMax) {
      yield { data: block.subarray(start, start + callLimits.downloadMessageBytesMax) };
    }
  }
}

export interface RequestedRange {
  readonly digest: Digest;
  /** Absent for the whole blob. */
  readonly range?: Pick<BlobRange, 'start'> & { readonly length?: bigint | undefined };
}

export interface OpenedRange {
  readonly handle: BlobHandle;
  readonly range: ByteRange;
}

/** Throws `invalid_argument` for a missing or malformed digest. */
export function requestedRangeOf({ metadata }: DownloadRequest): RequestedRange {
  return { digest: fromDigestMessage(metadata?.digest), ...(metadata?.range && { range: metadata.range }) };
}

/**
 * Opens the blob and resolves the range. The caller must close the handle. Throws `not_found` if no blob has that hash
 * and size, and `out_of_range` if the range exceeds it.
 */
export async function openRange(
  store: Pick<NamedBlobs, 'open' | 'hashName'>,
  { digest, range }: RequestedRange,
): Promise<OpenedRange> {
  const handle = await store.open(digest.hash, range && { range: expectedRange(range) });
  try {
    if (handle?.digest.size !== digest.size) throw blobNotFound(store, digest);
    if (range === undefined) return { handle, range: { start: 0, end: digest.size } };
    return { handle, range: resolveRange(digest.size, range.start, range.length) };
  } catch (error) {
    await handle?.close();
    throw error;
  }
}

/** For `OpenOptions.range`. */
export function expectedRange({ start, length }: NonNullable<RequestedRange['range']>): ByteRange {
  return { start: Number(start), end: length === undefined ? fullRange.end : Number(start + length) };
}

export function blobNotFound({ hashName }: Pick<NamedBlobs, 'open' | 'hashName'>, { hash, size }: Digest): CairnError {
  return new CairnError('not_found', `no blob ${hashName ?? 'blake3'}:${hashHex(hash)} of ${size} bytes`);
}
