// Finds the blobs that must be uploaded to become standalone. A blob of which the server has a collectable copy is
// promoted there instead.
//
// The first query counts collectable blobs as present. A first upload, where everything is missing, thus needs no
// other. A second query then finds the collectable ones among the rest.

import { type Digest, digestKey } from '../../base/digest.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import { type MissingOptions, negotiate } from './negotiate.js';

/** Returns the digests that are still missing, in no particular order. All others are standalone. */
export async function makeStandalone(
  { call, deltas }: Pick<BlobConnection, 'call' | 'deltas'>,
  digests: readonly Digest[],
  options: Omit<MissingOptions, 'asParts'>,
): Promise<Digest[]> {
  if (deltas === undefined) return negotiate(call, digests, options);
  const absent = await negotiate(call, digests, { ...options, asParts: true });
  if (absent.length === digests.length) return absent;
  const absentKeys = new Set(absent.map(digestKey));
  const present = absent.length === 0 ? digests : digests.filter((digest) => !absentKeys.has(digestKey(digest)));
  const collectable = await negotiate(call, present, options);
  if (collectable.length === 0) return absent;
  return absent.concat(await (await deltas.client()).promote(collectable, options));
}
