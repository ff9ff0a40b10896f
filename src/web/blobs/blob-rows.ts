// Loads the rows of the blob list. Listing does not count as use, so it changes neither leases nor hit rates.

import { type BlobHash, hashHex } from '../../base/digest.js';
import { type BlobClient, parseHash } from '../../client/browser.js';

/** The server lists in digest order only, so sorting takes every blob. */
const surveyedCountMax = 50_000;

export interface BlobRow {
  readonly hex: string;
  readonly size: number;
  /** Known only from a survey. */
  readonly kind?: 'standalone' | 'collectable';
}

/** Returns all blobs, largest first, or undefined if there are too many. */
export async function surveyBlobs(blobs: BlobClient, signal: AbortSignal): Promise<BlobRow[] | undefined> {
  if ((await blobs.usage({ signal })).blobs > surveyedCountMax) return undefined;
  const rows = new Map<string, BlobRow>();
  // The first listing has all blobs, and the second corrects the kind.
  for (const kind of ['standalone', 'collectable'] as const) {
    for await (const { hash, size } of blobs.list({ partsOnly: kind === 'collectable', signal })) {
      const hex = hashHex(hash);
      if (rows.set(hex, { hex, size, kind }).size > surveyedCountMax) return undefined;
    }
  }
  return [...rows.values()].sort((a, b) => b.size - a.size);
}

/** Lists the blobs whose digests start with `digits`, which may be any text. */
export async function* blobsWithPrefix(
  blobs: BlobClient,
  digits: string,
  signal: AbortSignal,
): AsyncGenerator<BlobRow> {
  if (!/^[0-9a-f]{0,64}$/.test(digits)) return;
  for await (const { hash, size } of blobs.list({ after: hashBefore(digits), signal })) {
    const hex = hashHex(hash);
    if (!hex.startsWith(digits)) return;
    yield { hex, size };
  }
}

/** Returns the greatest hash that sorts before every hash with this prefix, or undefined if there is none. */
function hashBefore(digits: string): BlobHash | undefined {
  const first = BigInt(`0x${digits.padEnd(64, '0')}`);
  return first === 0n ? undefined : parseHash((first - 1n).toString(16).padStart(64, '0'));
}
