// Describes how blobs are stored, from the rows of a catalog.

import type { BlobHash, Digest } from '../../../base/digest.js';
import { savingsLimits } from '../../../base/limits/savings.js';
import type { Catalog } from '../rows/catalog.js';
import { type BlobRow, type Encoding, storedSizeOf } from '../rows/table-slot.js';

export interface StoredBlob extends Digest {
  /** Undefined for a plain blob that has not been examined. */
  readonly encoding: Encoding | undefined;
  /** What it takes after compression. 0 if it is chunked. */
  readonly storedSize: number;
  readonly isDamaged: boolean;
  /** The server has cut this blob from a larger one. */
  readonly isChunk: boolean;
  /** A program may rely on the blob's file, so it must stay as it is. */
  readonly isPathKnown: boolean;
}

export interface StoredListOptions {
  readonly after?: BlobHash | undefined;
  /** Lists the chunked blobs, damaged or not, instead of all intact blobs. */
  readonly chunkedOnly?: true | undefined;
}

export interface StoredPage {
  /** In hash order. */
  readonly blobs: readonly StoredBlob[];
  /** The `after` of the next page; undefined at the end. */
  readonly next: BlobHash | undefined;
}

type IsPathKnown = (row: BlobRow) => boolean;

export function storedBlobOf(
  hash: BlobHash,
  row: BlobRow | undefined,
  isPathKnown: IsPathKnown,
): StoredBlob | undefined {
  if (row === undefined || row.keyRecord) return undefined;
  const { size, encoding } = row;
  return {
    hash,
    size,
    encoding,
    storedSize: storedSizeOf(row),
    isDamaged: row.damaged === true,
    isChunk: row.collectable === 'chunk',
    isPathKnown: isPathKnown(row),
  } as StoredBlob;
}

export async function listStored(
  catalog: Pick<Catalog, 'list' | 'rows'>,
  options: StoredListOptions,
  isPathKnown: IsPathKnown,
): Promise<StoredPage> {
  const limit = savingsLimits.savingsListCountMax;
  const hashes = (await catalog.list({ ...options, limit })).map(({ hash }) => hash);
  const rows = await catalog.rows(hashes);
  return {
    blobs: hashes.flatMap((hash, index) => storedBlobOf(hash, rows[index], isPathKnown) ?? []),
    next: hashes.length < limit ? undefined : hashes.at(-1),
  };
}
