// Applies the rule of the permission `fetch:blob`: a caller that reads only because a namespace is public gets, by digest, only
// the blobs of public files and trees. The refusal is the same whether or not the server has a blob.

import { type BlobHash, toHash } from '../../base/digest.js';
import { type Principal, privateBlobRefusal } from './principal.js';

export interface PublicBlobDeps {
  /** See `PublicContent.hasAll`. Without it, no blob is public. */
  readonly arePublic?: ((blobs: readonly BlobHash[]) => Promise<boolean>) | undefined;
}

/** Resolves if the caller may read all of the blobs. Where a turn of the event loop matters, test `isPublicOnly` first. */
export async function authorizeBlobs(
  { arePublic }: PublicBlobDeps,
  principal: Principal,
  blobs: readonly Uint8Array[],
): Promise<void> {
  if (!principal.isPublicOnly) return;
  // A hash may be a view of a request's buffer, which must not travel to another thread.
  if (!(await arePublic?.(blobs.map((blob) => toHash(new Uint8Array(blob)))))) throw privateBlobRefusal(principal);
}
