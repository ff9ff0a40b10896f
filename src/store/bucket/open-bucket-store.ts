// Opens a `BucketStore` with a local directory that holds only disposable data.

import { join } from 'node:path';
import { TemporaryFiles } from '../cas/files/temporary-files.js';
import { BucketStore, type BucketStoreDeps } from './bucket-store.js';
import { ensureStoreId } from './format/store-id.js';
import { SavedRows } from './log/saved-rows.js';
import { ObjectCache } from './read-cache/object-cache.js';

export interface BucketStoreOptions extends Omit<BucketStoreDeps, 'cache' | 'temporary' | 'savedRows' | 'shutDown'> {
  /** The maximum size of the read cache. */
  readonly cacheBytesMax: number;
  /** See `StoreIdDeps`. */
  readonly adoptsBucket?: boolean | undefined;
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
    return await BucketStore.open({ ...options, cache, temporary, savedRows, shutDown });
  } catch (error) {
    await shutDown();
    throw error;
  }
}
