// Numbers and digests as people read and type them.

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

/** Reads a digest as people copy it: spaces around it and capitals do not matter. `invalid_argument` for anything else. */
export function parseDigest(text: string): BlobHash {
  return parseHash(text.trim().replace(/^blake3:/i, 'blake3:'));
}

/** Reads a whole number that is not negative. Throws `invalid_argument` for anything else. */
export function parseCount(text: string, what: string): number {
  const value = /^\s*\d+\s*$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(value)) {
    throw new CairnError('invalid_argument', `${what} ${JSON.stringify(text)} is no whole number`);
  }
  return value;
}

/** Shows a path or other name as it is; as a JSON string if something in it could be mistaken for other output. */
export function formatPath(path: string): string {
  return /^"|[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u.test(path) ? escapeControls(JSON.stringify(path)) : path;
}
