// Decodes stored text. A byte order mark or valid UTF-8 decides the encoding. Otherwise it is the default of the
// page's language, as in browsers.

import { encodingOf } from '../../base/text/decode-text.js';

/** The encodings that a user can choose, by their names in the Encoding Standard. */
export const encodings = [
  ...['utf-8', 'utf-16le', 'utf-16be', 'gb18030', 'big5', 'shift_jis', 'euc-jp', 'euc-kr', 'koi8-r'],
  ...['iso-8859-2', 'iso-8859-5', 'iso-8859-7', 'windows-1250', 'windows-1251', 'windows-1252', 'windows-1253'],
  ...['windows-1254', 'windows-1255', 'windows-1256', 'windows-1257', 'windows-874'],
];

const sampleBytes = 16 * 2 ** 10;

/** Undefined for binary data. `isPrefix` means that the bytes may end in the middle of a character. */
export function detectEncoding(bytes: Uint8Array, language: string, isPrefix = false): string | undefined {
  const marked = encodingOf(bytes);
  if (marked !== 'utf-8') return marked;
  if (bytes.subarray(0, sampleBytes).includes(0)) return undefined;
  if (isUtf8(bytes, isPrefix)) return 'utf-8';
  return language === 'zh' ? 'gb18030' : 'windows-1252';
}

/** The `charset` of a content type. UTF-8 is left to detection, because clients declare it by default. */
export function declaredEncoding(type = ''): string | undefined {
  const name = standardName(/;\s*charset="?([\w-]+)/i.exec(type)?.[1] ?? '');
  return name !== 'utf-8' && encodings.includes(name) ? name : undefined;
}

export function decodeText(bytes: Uint8Array, encoding: string, isPrefix = false): string {
  return new TextDecoder(encoding).decode(bytes, { stream: isPrefix });
}

function isUtf8(bytes: Uint8Array, isPrefix: boolean): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: isPrefix });
    return true;
  } catch {
    return false;
  }
}

/** Empty if browsers lack the encoding. */
function standardName(label: string): string {
  try {
    return new TextDecoder(label).encoding;
  } catch {
    return '';
  }
}
