// Reads the certificates, keys and passwords for connections to other servers.

import { readFileSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { decodeText } from '../../base/text/decode-text.js';

/** Throws `invalid_argument` if the file cannot be read. */
export function readPem(path: string): string {
  try {
    return decodeText(readFileSync(path));
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}

/** Like `readPem`, without the line break and the blank lines that end the file. */
export function readPasswordFile(path: string): string {
  return readPem(path).replace(/[\r\n]\s*$/, '');
}
