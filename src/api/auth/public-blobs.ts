// Applies the rule of the permission `fetch:blob`: a caller that reads only because a namespace is public gets, by digest, only
// the blobs of public files and trees. The refusal is the same whether or not the server has a blob.

import { andThen, type Eventual } from '../../base/async/eventual.js';
import { type BlobHash, toHash } from '../../base/digest.js';
import type { ContentKind } from '../../base/held-content.js';
import { type Principal, privateBlobRefusal } from './principal.js';

export interface PublicBlobDeps {
  /** See `PublicContent.hasAll`. Undefined on a tier, which has no names. */
  readonly arePublic?: ((blobs: readonly BlobHash[], kind: ContentKind) => Eventual<boolean>) | undefined;
}

/**
 * Fails unless the caller may read all of the blobs. A handler that follows their references must give their `kind`. Synchronous if
 * a worker has cached the result.
 */
export function authorizeBlobs(
  { arePublic }: PublicBlobDeps,
  principal: Principal,
  blobs: readonly Uint8Array[],
  kind: ContentKind = 'blob',
): Eventual<void> {
  if (!principal.isPublicOnly) return;
  if (arePublic === undefined)
    throw privateBlobRefusal(principal, 'a tier cannot tell which blobs are public, so ask its upstream');
  // A hash may be a view of a request's buffer, which must not travel to another thread.
  const hashes = blobs.map((blob) => toHash(new Uint8Array(blob)));
  return andThen(arePublic(hashes, kind), (mayRead) => {
    if (!mayRead) throw privateBlobRefusal(principal);
  });
}
