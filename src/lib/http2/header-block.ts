// HPACK encoding of response headers (RFC 7541). It uses only the static table, so a block can be encoded once and sent
// on any connection.

import { assert } from '../../base/errors.js';
import { staticTable } from './static-table.js';

/** Names are lower-case. Pseudo-headers come first. */
export type HeaderFields = Readonly<Record<string, string | number | readonly string[]>>;

/** Static table indices, by name and value and by name alone. */
const headerNumbers = new Map<string, number>();
const nameNumbers = new Map<string, number>();
for (const [index, [name, value]] of staticTable.entries()) {
  headerNumbers.set(`${name} ${value}`, index + 1);
  if (!nameNumbers.has(name)) nameNumbers.set(name, index + 1);
}

export class HeaderBlock {
  readonly bytes: Uint8Array;

  /** Values must be Latin-1, without line breaks. */
  constructor(readonly fields: HeaderFields) {
    const bytes: number[] = [];
    for (const name in fields) {
      const value = fields[name]!;
      if (typeof value === 'object') for (const each of value) write(bytes, name, each);
      else write(bytes, name, String(value));
    }
    this.bytes = Uint8Array.from(bytes);
  }
}

function write(bytes: number[], name: string, value: string): void {
  const known = headerNumbers.get(`${name} ${value}`);
  if (known !== undefined && value !== '') {
    bytes.push(0x80 | known);
    return;
  }
  // A literal without indexing.
  const nameNumber = nameNumbers.get(name) ?? 0;
  writeNumber(bytes, 4, nameNumber);
  if (nameNumber === 0) writeText(bytes, name);
  writeText(bytes, value);
}

/** Writes an HPACK integer with a prefix of `bits` bits. The other bits of the first byte are zero. */
function writeNumber(bytes: number[], bits: number, value: number): void {
  const mask = (1 << bits) - 1;
  if (value < mask) {
    bytes.push(value);
    return;
  }
  bytes.push(mask);
  let rest = value - mask;
  for (; rest >= 0x80; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80);
  bytes.push(rest);
}

function writeText(bytes: number[], text: string): void {
  writeNumber(bytes, 7, text.length);
  for (let at = 0; at < text.length; at++) {
    const byte = text.charCodeAt(at);
    assert(byte < 0x100 && byte !== 0 && byte !== 0x0a && byte !== 0x0d, 'a header is Latin-1 without NUL, CR or LF');
    bytes.push(byte);
  }
}
