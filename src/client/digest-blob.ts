// The library's `digestBlob`, which accepts the same in-memory input as `put`.

import type { Digest } from '../base/digest.js';
import { digestBlob as digestBytes } from '../lib/blake3/hasher.js';
import { type BytesInput, bytesArgument } from './content-argument.js';

/** Computes the digest of bytes, or of a string as UTF-8. Throws `invalid_argument` for any other type. */
export function digestBlob(bytes: BytesInput): Digest {
  return digestBytes(bytesArgument(bytes, 'bytes'));
}
