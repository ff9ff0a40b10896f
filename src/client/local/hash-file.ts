// Hashes a local file.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { createHasher } from '../../lib/blake3/hasher.js';
import { fileChunks } from './file-chunks.js';

/** Hashes a file of any size, up to `size`, which defaults to the length that it had when it was opened. */
export async function hashFile(path: string, signal?: AbortSignal, size?: number): Promise<Digest> {
  const hasher = createHasher();
  try {
    for await (const chunk of fileChunks(path, size)) {
      throwIfCanceled(signal);
      hasher.update(chunk);
    }
  } catch (error) {
    hasher.discard();
    throw error;
  }
  return hasher.digest();
}
