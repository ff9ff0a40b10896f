// Applies the rule of the permission `fetch:blob`: a caller that reads only because a namespace is public gets, by digest, only
// the blobs of public files and trees. The refusal is the same whether or not the server has a blob.

import { type BlobHash, toHash } from '../../base/digest.js';
import type { ContentKind } from '../../base/held-content.js';
import { type Principal, privateBlobRefusal } from './principal.js';

export interface PublicBlobDeps {
  /** See `PublicContent.hasAll`. Undefined on a tier, which has no names. */
  readonly arePublic?: ((blobs: readonly BlobHash[], kind: ContentKind) => Promise<boolean>) | undefined;
}

/**
 * Resolves if the caller may read all of the blobs. A handler that follows their references must give their `kind`. Where a turn of
 * the event loop matters, test `isPublicOnly` first.
 */
export async function authorizeBlobs(
  { arePublic }: PublicBlobDeps,
  principal: Principal,
  blobs: readonly Uint8Array[],
  kind: ContentKind = 'blob',
): Promise<void> {
  if (!principal.isPublicOnly) return;
  if (arePublic === undefined)
    throw privateBlobRefusal(principal, 'a tier cannot tell which blobs are public, so ask its upstream');
  // A hash may be a view of a request's buffer, which must not travel to another thread.
  const hashes = blobs.map((blob) => toHash(new Uint8Array(blob)));
  if (!(await arePublic(hashes, kind))) throw privateBlobRefusal(principal);
}
