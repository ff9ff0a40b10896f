// The library's `digestBlob`, which takes what `put` takes in memory.

import type { Digest } from '../base/digest.js';
import { digestBlob as digestBytes } from '../lib/blake3/hasher.js';
import { type BytesInput, bytesArgument } from './content-argument.js';

/** The digest of bytes, or of text as UTF-8. Throws `invalid_argument` for anything else. */
export function digestBlob(bytes: BytesInput): Digest {
  return digestBytes(bytesArgument(bytes, 'bytes'));
}
