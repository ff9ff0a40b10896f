// Pages of a store's intact blobs, without chunks. Their order is the store's own, and unrelated to the age of a blob, so
// consecutive pages are a random sample. Positions in that order compare as hashes do.

import type { BlobHash, Digest } from '../digest.js';
import type { BlobStore } from './blob-store.js';

export interface PageOptions {
  readonly after: BlobHash | undefined;
  /** The last position to include. */
  readonly until: BlobHash | undefined;
  /** A page may have somewhat more blobs. */
  readonly limit: number;
}

export interface BlobPage {
  readonly blobs: readonly Digest[];
  /** The position after which the next page begins. Undefined at the end. */
  readonly next: BlobHash | undefined;
}

export interface PagedStore extends Pick<BlobStore, 'list'> {
  /** Undefined unless all blobs are indexed in memory. */
  pageNow?(options: PageOptions): BlobPage | undefined;
}

export async function readPage(store: PagedStore, options: PageOptions): Promise<BlobPage> {
  const page = store.pageNow?.(options);
  if (page !== undefined) return page;
  const { after, until, limit } = options;
  const listed = await store.list({ after, limit, withoutChunks: true });
  const blobs = until === undefined ? listed : listed.filter(({ hash }) => Buffer.compare(hash, until) <= 0);
  return { blobs, next: blobs[limit - 1]?.hash };
}
