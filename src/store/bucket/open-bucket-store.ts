// Opens the blobs of a bucket on this node, with a directory of its own that holds nothing which could be lost.

import { join } from 'node:path';
import type { FileSystem } from '../../lib/log/file-system.js';
import { TemporaryFiles } from '../cas/files/temporary-files.js';
import { BucketStore, type BucketStoreDeps } from './bucket-store.js';
import { ObjectCache } from './cache/object-cache.js';
import { ensureStoreId } from './format/store-id.js';
import { SavedRows } from './log/saved-rows.js';

export interface BucketStoreOptions extends Omit<BucketStoreDeps, 'cache' | 'temporary' | 'savedRows' | 'shutDown'> {
  readonly fs: FileSystem;
  /** No other process may use it. */
  readonly directory: string;
  /** The most that objects may take up on this disk. */
  readonly cacheBytesMax: number;
  /** As in `StoreIdParts`. */
  readonly takesBucket?: boolean | undefined;
}

/** Closing the store closes `objects`, and leaves the metadata open. `failed_precondition` when the two do not belong together. */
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
