// `writeMany` for stores that can only write blobs one by one.

import { CairnError } from '../errors.js';
import type { BlobStore, NamedBlob, WriteManyOptions, WriteResult } from './blob-store.js';

/** Runs all writes concurrently. An error that is not a `CairnError` is thrown once all of them have settled. */
export async function writeEach(
  store: Pick<BlobStore, 'write'>,
  blobs: readonly NamedBlob[],
  options: WriteManyOptions = {},
): Promise<(WriteResult | CairnError)[]> {
  const writes = blobs.map(({ digest, bytes }) => store.write(bytes, { ...options, expect: digest }));
  const outcomes = await Promise.allSettled(writes);
  return outcomes.map((outcome) => {
    if (outcome.status === 'fulfilled') return outcome.value;
    if (outcome.reason instanceof CairnError) return outcome.reason;
    throw outcome.reason;
  });
}
