// The library's `formatHash`, which checks its argument, since JavaScript callers are not type-checked.

import { type BlobHash, formatHash as formatBytes } from '../base/digest.js';
import { type HashInput, hashArgument } from './arguments.js';

/** Returns `blake3:<64 hex digits>` for a hash or a digest. */
export function formatHash(hash: HashInput): string {
  const isBytes = ArrayBuffer.isView(hash) || Array.isArray(hash);
  return formatBytes(isBytes ? (Uint8Array.from(hash as BlobHash) as BlobHash) : hashArgument(hash, 'hash'));
}
