// Opens a `BucketStore` with a local directory that holds only disposable data.

import { join } from 'node:path';
import { TemporaryFiles } from '../cas/files/temporary-files.js';
import { BucketStore, type BucketStoreDeps } from './bucket-store.js';
import { ensureStoreId } from './format/store-id.js';
import { BucketProof } from './log/bucket-proof.js';
import { SavedRows } from './log/saved-rows.js';
import { ObjectCache } from './read-cache/object-cache.js';

export interface BucketStoreOptions
  extends Omit<BucketStoreDeps, 'cache' | 'temporary' | 'savedRows' | 'shutDown' | 'proof'> {
  /** Whether other servers can use the metadata. The store then proves that it shares their bucket. */
  readonly isMetadataShared?: boolean | undefined;
  /** The maximum size of the read cache. */
  readonly cacheBytesMax: number;
  /** See `StoreIdDeps`. */
  readonly adoptsBucket?: boolean | undefined;
  /** See `StoreIdDeps`. */
  readonly isReader?: boolean | undefined;
}

/** Closing the store closes `objects`, not the metadata. Fails with `failed_precondition` if they do not match. */
export async function openBucketStore(options: BucketStoreOptions): Promise<BucketStore> {
  const { objects, fs, directory, cacheBytesMax, random } = options;
  await ensureStoreId(options);
  const temporary = new TemporaryFiles(fs, random, directory);
  await temporary.empty();
  const cache = await ObjectCache.open({ objects, fs, path: join(directory, 'cache'), bytesMax: cacheBytesMax });
  const shutDown = async () => {
    await cache.close();
    await objects.close();
  };
  try {
    const savedRows = new SavedRows(options);
    const proof = options.isMetadataShared ? new BucketProof(options) : undefined;
    return await BucketStore.open({
      ...options,
      proof,
      objects: proof?.objects ?? objects,
      cache,
      temporary,
      savedRows,
      shutDown,
    });
  } catch (error) {
    await shutDown();
    throw error;
  }
}
