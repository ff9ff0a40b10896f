// Small state files: a text followed by its CRC-32 in hexadecimal. Their formats (docs/reference/formats.md) differ only
// in the fixed strings around these two.

import { crc32Text } from '../../base/node/crc32.js';
import type { FileSystem } from './file-system.js';

export interface ChecksumCodec {
  encode(text: string): string;
  /** Returns the text; undefined if any byte is damaged. */
  decode(bytes: Buffer): string | undefined;
}

/** A file is `start`, the text, `separator`, the text's checksum, and `end`. All three are ASCII. */
interface Layout {
  readonly start?: string;
  readonly separator: string;
  readonly end: string;
}

const checksumDigits = 8;

export function checksumCodec({ start = '', separator, end }: Layout): ChecksumCodec {
  const trailerOf = (body: Buffer) => separator + crc32Text(body) + end;
  return {
    encode: (text) => start + text + trailerOf(Buffer.from(text)),
    decode(bytes) {
      const body = bytes.subarray(start.length, -(separator.length + checksumDigits + end.length));
      const intact = Buffer.concat([Buffer.from(start), body, Buffer.from(trailerOf(body))]);
      return bytes.equals(intact) ? body.toString() : undefined;
    },
  };
}

/** Lines of text, and a last line with their checksum. New formats should use this one. */
export const checkedLines: ChecksumCodec = checksumCodec({ separator: 'crc ', end: '\n' });

/** Undefined if there is no such file. */
export async function readSmallFile(fs: FileSystem, path: string): Promise<Buffer | undefined> {
  const file = await fs.open(path, 'read');
  if (file === undefined) return undefined;
  try {
    const bytes = Buffer.alloc(await file.size());
    await file.read(bytes, 0);
    return bytes;
  } finally {
    await file.close();
  }
}
