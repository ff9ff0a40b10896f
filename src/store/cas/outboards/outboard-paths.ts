// The location of outboard files in a store's directory.

import { join } from 'node:path';
import { type BlobHash, hashHex } from '../../../base/digest.js';

export function outboardsDirectory(storeDirectory: string): string {
  return join(storeDirectory, 'outboards');
}

export function outboardPath(storeDirectory: string, hash: BlobHash): string {
  return join(outboardsDirectory(storeDirectory), hashHex(hash));
}
