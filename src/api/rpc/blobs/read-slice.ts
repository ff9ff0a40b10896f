// BlobService.ReadSlice: streams a range of a blob with its proof, in messages of bounded size.
// This is the general handler. Most calls run ../fast-path/download.ts.

import type { HandlerContext } from '@connectrpc/connect';
import { formatHash, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import type { ReadSliceRequest } from '../../../gen/cairn/v1/blob_service_pb.js';
import type { Principal } from '../../auth/principal.js';
import { authorizeBlobs } from '../../auth/public-blobs.js';
import type { ReadAheadDeps } from '../../flow/read-ahead.js';
import { type OpenSlice, SlicePieces } from '../../flow/slice-pieces.js';
import { principalOf } from '../call/call-state.js';
import { untilCanceled } from './blob-blocks.js';
import type { BlobDeps } from './blob-deps.js';
import { expectedRange } from './download.js';

type Deps = Pick<BlobDeps, 'store' | 'outboards' | 'budget' | 'clock' | 'arePublic'> & Pick<ReadAheadDeps, 'buffers'>;

export async function* readSlice(
  deps: Deps,
  request: ReadSliceRequest,
  { signal, values }: Pick<HandlerContext, 'signal' | 'values'>,
): AsyncGenerator<{ data: Uint8Array }, void, undefined> {
  const slice = await openSlice(deps, request, { signal, principal: principalOf({ values }) });
  for await (const piece of untilCanceled(slice, signal)) {
    for (let start = 0; start < piece.length; start += callLimits.downloadMessageBytesMax) {
      yield { data: piece.subarray(start, start + callLimits.downloadMessageBytesMax) };
    }
  }
}

/** The caller must close the result. */
export async function openSlice(
  deps: Deps,
  request: ReadSliceRequest,
  { signal, principal }: { readonly signal: AbortSignal; readonly principal: Principal },
): Promise<OpenSlice> {
  const hash = toHash(request.hash);
  await authorizeBlobs(deps, principal, [hash]);
  const handle = await deps.store.open(hash, { range: expectedRange(request), asSlice: true });
  if (handle === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
  // Rounding affects only positions beyond the end of the blob, where it does not matter.
  const start = Number(request.start);
  const end = request.length === undefined ? handle.digest.size : start + Number(request.length);
  return SlicePieces.open(handle, { start, end }, signal, deps);
}
