// Decodes the text that users write for Cairn: settings, certificates, credentials and lists. It is UTF-8, unless a byte
// order mark (BOM) says that it is UTF-16. Nothing is guessed, because a wrong guess would silently change names and values.

import { CairnError } from '../errors.js';

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** The encoding of a text that starts with these bytes. */
export function encodingOf([first, second]: Uint8Array): TextEncoding {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8';
}

/**
 * Decodes a text, and strips its BOM. A later part of a text has no BOM, and needs the `encoding` of its start. Throws
 * `invalid_argument` with a message that begins with "not", and that quotes nothing, since the text may be a secret.
 */
export function decodeText(bytes: Uint8Array, encoding?: TextEncoding): string {
  const label = encoding ?? encodingOf(bytes);
  let text: string;
  try {
    text = new TextDecoder(label, { fatal: true, ignoreBOM: encoding !== undefined }).decode(bytes);
  } catch (cause) {
    const line = new TextDecoder(label).decode(bytes).split('\ufffd', 1)[0]!.split('\n').length;
    const problem = `not ${label.toUpperCase()}${line > 1 ? ` in line ${line}` : ''}`;
    throw new CairnError('invalid_argument', `${problem}: save it as UTF-8`, { cause });
  }
  if (!text.includes('\0')) return text;
  throw new CairnError('invalid_argument', 'not text, or UTF-16 without a byte order mark: save it as UTF-8');
}
