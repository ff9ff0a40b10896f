// Reads a whole blob and verifies both its block checksums and its hash. The hash also catches bytes that were
// corrupted before their checksums were computed. A damaged blob is quarantined.

import { type BlobHash, type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { withBuffer } from '../../base/node/buffers.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle, BlobStore } from '../../base/store/blob-store.js';
import { createHasher, hashBytes } from '../../lib/blake3/hasher.js';
import { type BlobLocator, isSameRow, openBlob } from './files/open-blob.js';
import type { BlobRow } from './rows/blob-table.js';

/** Damaged ranges reported per blob. */
export const damagedRangesCountMax = 100;

export type BlobCondition = 'whole' | 'damaged' | 'absent';

/** Called with the length of each piece read. Reading resumes when it resolves, and stops if it rejects. */
export type OnRead = (bytes: number) => Promise<void> | void;

/** The copies on a disk or in a bucket. */
interface StoredCopies extends Pick<BlobLocator, 'find'>, Pick<BlobStore, 'open'> {
  damaged(hash: BlobHash, row: BlobRow, error: unknown): Promise<unknown>;
}

const inspection = { isInspection: true } as const;
const smallBlob = new Uint8Array(storeLimits.packedBlobBytesMax);

/** The synchronous fast path, for small blobs. False proves nothing. */
export function isIntactNow(store: Pick<BlobStore, 'readNow'>, hash: BlobHash): boolean {
  const size = store.readNow?.(hash, smallBlob);
  return size !== undefined && hashesEqual(hashBytes(smallBlob.subarray(0, size)), hash);
}

/** `verifyCopy` on a disk. */
export function verifyBlob(locator: BlobLocator, hash: BlobHash, onRead: OnRead): Promise<BlobCondition> {
  return verifyCopy({ open: () => openBlob(locator, hash, inspection), ...locator }, hash, onRead);
}

/** Reads only the record of a chunked blob. Its chunks are blobs, and the check of claims applies their condition to it. */
export async function verifyRecord(locator: BlobLocator, hash: BlobHash): Promise<BlobCondition> {
  const handle = await unlessCorrupt(openBlob(locator, hash, inspection));
  if (handle === 'corrupt') return 'damaged';
  await handle?.close();
  return handle === undefined ? 'absent' : 'whole';
}

/** Throws `storage` on an I/O error; the blob may still be intact. */
export async function verifyCopy(locator: StoredCopies, hash: BlobHash, onRead: OnRead): Promise<BlobCondition> {
  let suspect: BlobRow | undefined;
  for (;;) {
    const row = await locator.find(hash);
    const actual = await hashOf(locator, hash, onRead).catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      return 'damaged' as const;
    });
    if (actual === 'damaged') return actual;
    if (actual === undefined) return 'absent';
    if (hashesEqual(actual, hash)) return 'whole';
    // If the row has changed, the bytes may be those of another copy.
    if (row === undefined || !isSameRow(await locator.find(hash), row)) continue;
    if (isSameRow(suspect, row)) {
      const error = new CairnError('corrupt', `the bytes of ${formatHash(hash)} hash to ${formatHash(actual)}`);
      await locator.damaged(hash, row, error);
      return 'damaged';
    }
    suspect = row;
  }
}

async function hashOf(locator: StoredCopies, hash: BlobHash, onRead: OnRead): Promise<BlobHash | undefined> {
  const handle = await locator.open(hash);
  if (handle === undefined) return undefined;
  const hasher = createHasher();
  let isRead = false;
  try {
    await readAll(handle, async (bytes) => {
      hasher.update(bytes);
      await onRead(bytes.length);
    });
    isRead = true;
    return hasher.digest().hash;
  } finally {
    if (!isRead) hasher.discard();
    await handle.close();
  }
}

async function readAll(handle: BlobHandle, take: (bytes: Uint8Array) => Promise<void>): Promise<void> {
  const { size } = handle.digest;
  await withBuffer(Math.min(size, storeLimits.readBytesMax), async (scratch) => {
    for (let start = 0; start < size; start += storeLimits.readBytesMax) {
      await take(await handle.read({ start, end: Math.min(start + storeLimits.readBytesMax, size) }, scratch));
    }
  });
}

/**
 * The ranges that fail their checksums, at most `damagedRangesCountMax`. Empty if only the blob's hash is wrong, and undefined
 * if the blob is missing.
 */
export async function damagedRanges(
  store: Pick<BlobStore, 'open'>,
  { hash, size }: Digest,
): Promise<ByteRange[] | undefined> {
  const found: { start: number; end: number }[] = [];
  const handle = await unlessCorrupt(store.open(hash, inspection));
  if (handle === undefined) return undefined;
  if (handle === 'corrupt') return [{ start: 0, end: size }];
  try {
    for (let start = 0; start < size; start += storeLimits.blockBytes) {
      const end = Math.min(start + storeLimits.blockBytes, size);
      if ((await unlessCorrupt(handle.read({ start, end }))) !== 'corrupt') continue;
      const last = found.at(-1);
      if (last?.end === start) last.end = end;
      else if (found.length < damagedRangesCountMax) found.push({ start, end });
      else break;
    }
  } finally {
    await handle.close();
  }
  return found;
}

async function unlessCorrupt<T>(work: Promise<T>): Promise<T | 'corrupt'> {
  try {
    return await work;
  } catch (error) {
    if (errorCode(error) === 'corrupt') return 'corrupt';
    throw error;
  }
}
