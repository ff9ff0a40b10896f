// Decides whether a copy that is marked as damaged may be read, on a disk and in a bucket. Its intact parts are of use if
// a part that cannot be read explains the mark. But if all parts pass their checksums and form other content, none is
// intact. The mark does not record its cause, so each thread finds that out when it first opens the copy, or
// for a large copy when a caller reads all of it.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { type BlobHash, formatHash, hashesEqual, hashKey } from '../../../base/digest.js';
import { damagedContent, errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { type BoundedMap, boundedMap } from '../../../base/memory/bounded-map.js';
import { withBuffer } from '../../../base/node/buffers.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../../format/chunk/manifest-reader.js';
import type { Hasher } from '../../../lib/blake3/hash-engine.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import type { LogPosition } from '../../../lib/log/record.js';
import type { ChunkSource } from '../encoding/encodable-store.js';

const findingsCountMax = 4096;

export interface MarkedCopy {
  readonly position: LogPosition;
  /** Undefined unless the copy is chunked. */
  readonly manifest: Manifest | undefined;
  /** The same object for all copies of a store. */
  readonly chunks: ChunkSource;
  /** A cheap hint that a chunk is missing or marked. It saves reading the others. */
  mayBeLost(chunk: BlobHash): Promise<boolean>;
}

/** A range cannot be read. */
type Finding = 'right' | 'wrong' | ByteRange;

type Findings = BoundedMap<string, Promise<Finding>>;

const findingsByStore = new WeakMap<ChunkSource, Findings>();

/**
 * Throws `corrupt` if the copy has other content than its digest names. Otherwise returns the handle to read from, which
 * owns `handle`. Closes the handle before it throws anything.
 */
export async function refuseWrongCopy(handle: BlobHandle, copy: MarkedCopy): Promise<BlobHandle> {
  const { hash, size } = handle.digest;
  const { position, chunks } = copy;
  const findings = findingsByStore.getOrInsertComputed(chunks, () => boundedMap(findingsCountMax));
  const key = `${position.segment} ${position.offset} ${hashKey(hash)}`;
  // Examining a large copy would delay a read of an intact range beyond the timeouts of clients.
  const isLarge = size > storeLimits.recheckedBlobBytesMax;
  try {
    if ((await (isLarge ? findings.get(key) : findingOf(handle, copy, findings, key))) === 'wrong')
      throw otherContent(hash);
  } catch (error) {
    await handle.close();
    throw error;
  }
  return isLarge ? hashingReads(handle, () => findings.set(key, Promise.resolve('wrong'))) : handle;
}

function otherContent(hash: BlobHash): Error {
  return damagedContent(`${formatHash(hash)} has other content`);
}

/** Hashes the reads that continue from the start of the blob, and fails the one that would complete other content. */
function hashingReads(handle: BlobHandle, onWrong: () => void): BlobHandle {
  const { digest, localPath, willRead } = handle;
  let hasher: Hasher | undefined = createHasher();
  let hashedBytes = 0;
  let isWrong = false;
  let previous: Promise<unknown> = Promise.resolve();
  const take = (bytes: Uint8Array, { start, end }: ByteRange) => {
    if (hasher !== undefined && start <= hashedBytes && hashedBytes < end) {
      hasher.update(bytes.subarray(hashedBytes - start));
      hashedBytes = end;
      if (end === digest.size) {
        isWrong = !hashesEqual(hasher.digest().hash, digest.hash);
        hasher = undefined;
        if (isWrong) onWrong();
      }
    }
    if (isWrong) throw otherContent(digest.hash);
    return bytes;
  };
  const read: BlobHandle['read'] = (range, scratch) => {
    // A caller may read ahead, and the hash needs the reads in their order.
    const reading = Promise.allSettled([handle.read(range, scratch), previous]).then(([result]) => {
      if (result.status === 'rejected') throw result.reason;
      return take(result.value, range);
    });
    previous = reading;
    return reading;
  };
  const readFrames = handle.readCompressed?.bind(handle);
  return {
    digest,
    localPath,
    willRead,
    read,
    readCompressed: readFrames && ((range, scratch) => read(range).then(() => readFrames(range, scratch))),
    close() {
      hasher?.discard();
      hasher = undefined;
      return handle.close();
    },
  };
}

async function findingOf(handle: BlobHandle, copy: MarkedCopy, findings: Findings, key: string): Promise<Finding> {
  const earlier = findings.get(key);
  if (earlier !== undefined) {
    const found = await earlier;
    // A lost chunk may be back.
    if (typeof found === 'string' || copy.manifest === undefined || (await findUnreadable(handle, found))) return found;
  }
  const finding = examine(handle, copy);
  findings.set(key, finding);
  finding.catch(() => findings.delete(key));
  return finding;
}

async function examine(handle: BlobHandle, copy: MarkedCopy): Promise<Finding> {
  const { hash, size } = handle.digest;
  for await (const range of suspectRanges(copy)) {
    const unreadable = await findUnreadable(handle, range);
    if (unreadable !== undefined) return unreadable;
  }
  const hasher = createHasher();
  let isRead = false;
  try {
    const unreadable = await findUnreadable(handle, { start: 0, end: size }, (bytes) => hasher.update(bytes));
    if (unreadable !== undefined) return unreadable;
    isRead = true;
    return hashesEqual(hasher.digest().hash, hash) ? 'right' : 'wrong';
  } finally {
    if (!isRead) hasher.discard();
  }
}

async function* suspectRanges({ manifest, chunks, mayBeLost }: MarkedCopy): AsyncGenerator<ByteRange> {
  if (manifest === undefined) return;
  let end = 0;
  try {
    for await (const { digest, offset } of new ManifestReader(chunks, manifest).chunksFrom(0)) {
      if (await mayBeLost(digest.hash)) yield { start: offset, end: offset + digest.size };
      end = offset + digest.size;
      await yieldTurn();
    }
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    yield { start: end, end: Math.min(end + 1, manifest.bytes) };
  }
}

/** Reads a range in pieces, and returns the first that is corrupt. */
function findUnreadable(
  handle: BlobHandle,
  range: ByteRange,
  take?: (bytes: Uint8Array) => void,
): Promise<ByteRange | undefined> {
  return withBuffer(storeLimits.readBytesMax, async (scratch) => {
    for (let start = range.start; start < range.end; start += storeLimits.readBytesMax) {
      const piece = { start, end: Math.min(start + storeLimits.readBytesMax, range.end) };
      try {
        const bytes = await handle.read(piece, scratch);
        take?.(bytes);
      } catch (error) {
        if (errorCode(error) !== 'corrupt') throw error;
        return piece;
      }
      await yieldTurn();
    }
    return undefined;
  });
}
