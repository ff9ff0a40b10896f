// Packs sorted metadata rows into page blobs. Page boundaries are chosen by a hash of the key, as in content-defined
// chunking, so changing a row rewrites only its page. Format: docs/reference/formats.md, "Backups".

import { CairnError } from '../base/errors.js';
import { crc32 } from '../base/node/crc32.js';
import { mib } from '../base/units.js';

/** A page of metadata rows, stored as one blob: average row count, and maximum size unless it is a single row. */
const backupPageRowsCount = 128;
const backupPageBytesMax = mib;

export interface MetadataRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

const lengthsBytes = 8;

/** `rows` must be sorted by key. */
export async function* pagesOf(rows: AsyncIterable<MetadataRow>): AsyncGenerator<MetadataRow[]> {
  let page: MetadataRow[] = [];
  let bytes = 0;
  for await (const row of rows) {
    const rowBytes = lengthsBytes + row.key.length + row.value.length;
    const begins = crc32(row.key) % backupPageRowsCount === 0;
    if (page.length > 0 && (begins || bytes + rowBytes > backupPageBytesMax)) {
      yield page;
      page = [];
      bytes = 0;
    }
    page.push(row);
    bytes += rowBytes;
  }
  if (page.length > 0) yield page;
}

export function encodePage(rows: readonly MetadataRow[]): Uint8Array {
  return Buffer.concat(
    rows.flatMap(({ key, value }) => {
      const lengths = Buffer.alloc(lengthsBytes);
      lengths.writeUInt32BE(key.length, 0);
      lengths.writeUInt32BE(value.length, 4);
      return [lengths, key, value];
    }),
  );
}

/** Throws `corrupt` if the page is truncated. */
export function decodePage(bytes: Uint8Array): MetadataRow[] {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const rows: MetadataRow[] = [];
  let at = 0;
  const take = (length: number) => {
    if (at + length > buffer.length) throw new CairnError('corrupt', 'metadata page ends in the middle of a row');
    at += length;
    return new Uint8Array(bytes.subarray(at - length, at));
  };
  while (at < buffer.length) {
    take(lengthsBytes);
    const [keyBytes, valueBytes] = [buffer.readUInt32BE(at - 8), buffer.readUInt32BE(at - 4)];
    rows.push({ key: take(keyBytes), value: take(valueBytes) });
  }
  return rows;
}
