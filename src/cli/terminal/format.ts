// Formats and parses numbers, digests and paths for the command line.

import { type BlobHash, type Digest, formatHash, parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { escapeControls } from './escape-controls.js';

export { count, formatBytes } from '../../base/quantities.js';

/** `blake3:<hex> <size>` */
export function formatDigest(digest: Digest): string {
  return `${formatHash(digest.hash)} ${digest.size}`;
}

export function digestJson(digest: Digest): { digest: string; size: number } {
  return { digest: formatHash(digest.hash), size: digest.size };
}

/** Ignores case and surrounding whitespace. Throws `invalid_argument` for anything but a full digest. */
export function parseDigest(text: string): BlobHash {
  return parseHash(text.trim().replace(/^blake3:/i, 'blake3:'));
}

/** Parses a non-negative integer, or throws `invalid_argument`. */
export function parseCount(text: string, what: string): number {
  const value = /^\s*\d+\s*$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(value)) {
    throw new CairnError('invalid_argument', `${what} ${JSON.stringify(text)} is not a non-negative integer`);
  }
  return value;
}

/** Quotes a name as a JSON string if it contains control characters or starts with a quote. */
export function formatPath(path: string): string {
  return /^"|[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u.test(path) ? escapeControls(JSON.stringify(path)) : path;
}
