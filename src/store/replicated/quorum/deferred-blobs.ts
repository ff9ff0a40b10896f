// A replica cannot write a blob immediately if the blob has moved or is being deleted. It defers such blobs so that the
// rest of their batch, which may come from other clients, is not delayed. The sender retries them in a separate call.

import { CairnError } from '../../../base/errors.js';
import type { NamedBlob, WriteResult } from '../../../base/store/blob-store.js';

const deferred = new CairnError('conflict', 'this blob has moved or is being deleted: send it separately');

export function isDeferred(result: WriteResult | CairnError): boolean {
  return result instanceof CairnError && result.code === deferred.code;
}

/** Writes the blobs at the `admitted` indexes, and defers the others. */
export async function writeAdmitted(
  blobs: readonly NamedBlob[],
  admitted: readonly number[],
  write: (some: readonly NamedBlob[]) => Promise<(WriteResult | CairnError)[]>,
): Promise<(WriteResult | CairnError)[]> {
  if (admitted.length === blobs.length) return write(blobs);
  const results = blobs.map((): WriteResult | CairnError => deferred);
  const written = await write(admitted.map((at) => blobs[at]!));
  for (const [i, at] of admitted.entries()) results[at] = written[i]!;
  return results;
}
