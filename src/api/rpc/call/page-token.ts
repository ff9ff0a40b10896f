// Opaque page tokens. A checksum ensures that a token of another list or format version is refused rather than misread.
// The format is base64url of: version (1 byte), position (any length), checksum (8 bytes). The checksum is the
// truncated BLAKE3 of the list's name, a zero byte, the version and the position.

import { CairnError } from '../../../base/errors.js';
import { hashBytes } from '../../../lib/blake3/hasher.js';

const version = 1;
const checkBytes = 8;

/** The list defines what `position` means. */
export function encodePageToken(list: string, position: Uint8Array): string {
  const checked = Buffer.concat([new Uint8Array([version]), position]);
  return Buffer.concat([checked, checkOf(list, checked)]).toString('base64url');
}

/** Returns the position. Throws `invalid_argument` unless the token was made for this list. */
export function decodePageToken(list: string, text: string): Uint8Array {
  const token = Buffer.from(text, 'base64url');
  const checked = token.subarray(0, -checkBytes);
  const sound =
    token.length > checkBytes &&
    token.toString('base64url') === text &&
    token[0] === version &&
    token.subarray(-checkBytes).equals(checkOf(list, checked));
  if (!sound) throw new CairnError('invalid_argument', 'invalid page token for this list');
  return new Uint8Array(checked.subarray(1));
}

function checkOf(list: string, checked: Uint8Array): Uint8Array {
  return hashBytes(Buffer.concat([Buffer.from(`${list}\0`), checked])).subarray(0, checkBytes);
}
