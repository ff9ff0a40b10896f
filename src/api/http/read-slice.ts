// GET of a blob as a BLAKE3 slice: a range together with the proof that it belongs to the blob.

import { formatHash, parseHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { sliceBytes } from '../../lib/blake3/slice/slice-walk.js';
import type { Outboards } from '../../store/cas/outboards/outboards.js';
import { type OpenSlice, SlicePieces } from '../flow/slice-pieces.js';
import { parseByteRanges } from './byte-ranges.js';
import type { Exchange } from './exchange.js';
import { blobVary, expectedRange } from './read-blob.js';
import type { HttpResponse } from './response.js';

export interface ReadSliceDeps {
  readonly store: BlobStore;
  readonly outboards: Pick<Outboards, 'open'>;
}

export const sliceType = 'application/vnd.cairn.slice';

/** `Range` selects the bytes to prove. The status is always 200, because the body is the whole slice. */
export async function readSlice(
  { store, outboards }: ReadSliceDeps,
  exchange: Exchange,
  name: string,
): Promise<HttpResponse> {
  const hash = parseHash(name);
  const handle = await store.open(hash, { range: expectedRange(exchange), asSlice: true });
  if (handle === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
  const { size } = handle.digest;
  let range: ByteRange;
  let body: OpenSlice | undefined;
  try {
    range = requestedRange(exchange, size);
    if (exchange.method !== 'HEAD')
      body = await SlicePieces.open(handle, range, exchange.signal, {
        outboards,
        ...exchange.memory,
        buffers: exchange.buffers,
      });
  } finally {
    if (body === undefined) await handle.close();
  }
  const headers = {
    'content-type': sliceType,
    'content-length': sliceBytes(size, range),
    // Some caches ignore `vary`, and the plain blob has the same URL.
    'cache-control': 'no-store',
    vary: blobVary,
    'x-content-type-options': 'nosniff',
  };
  return { status: 200, headers, body };
}

/** Allows one range. For a range beyond the end, the slice proves the blob's size. */
function requestedRange(exchange: Exchange, size: number): ByteRange {
  const header = exchange.header('range');
  const whole = { start: 0, end: size };
  if (header === undefined) return whole;
  if (header.includes(',')) throw new CairnError('out_of_range', 'a slice request must have a single range');
  try {
    return parseByteRanges(header, size)?.[0] ?? whole;
  } catch (error) {
    if (errorCode(error) === 'out_of_range') return { start: size, end: size };
    throw error;
  }
}
