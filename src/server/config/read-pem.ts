// Reads certificates and keys of nodes.

import { readFileSync } from 'node:fs';
import { decodeText } from '../../base/decode-text.js';
import { CairnError } from '../../base/errors.js';

/** `invalid_argument` for a file that cannot be read. */
export function readPem(path: string): string {
  try {
    return decodeText(readFileSync(path));
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}
