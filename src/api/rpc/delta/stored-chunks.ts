// The chunks in which a file or a blob is stored, as a delta lists and reuses them.

import { concurrently } from '../../../base/async/concurrently.js';
import { throwIfCanceled, yieldTurn } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';
import { type Digest, digestKey, formatHash, hashLength, toHash } from '../../../base/digest.js';
import { CairnError, damagedContent } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { transferLimits } from '../../../base/limits/transfer.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { type Chunk, formatChunkId } from '../../../format/chunk/chunk.js';
import type { Chunking } from '../../../format/chunk/chunking.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import { ManifestReader, type PlacedChunk } from '../../../format/chunk/manifest-reader.js';
import { encodeRow } from '../../../format/delta/chunk-list.js';
import type { ListChunksResponse } from '../../../gen/cairn/v1/delta_service_pb.js';
import { chunkReadsConcurrencyMax, hasListedSha256, sha256Of } from '../../../names/file/chunk-checksum.js';
import type { FilePiece } from '../../../names/file/chunk-writer.js';
import { openRange } from '../blobs/download.js';

const storedPageChunksCountMax = 4096;
export const sha256Bytes = 32;
const noHash = toHash(new Uint8Array(hashLength));

/** Throws `failed_precondition` for chunks that a delta cannot compare, unless the response can do without. */
export function encodeChunking(chunking: Chunking, isOptional: boolean): ListChunksResponse['chunking'] {
  const value = chunking.kind === 'fixed' ? chunking.chunkBytes : chunking.averageBytes;
  if (value < transferLimits.deltaChunkBytesMin || value > transferLimits.listedChunkBytesMax) {
    if (isOptional) return { case: undefined };
    throw unlistable(`the server cuts chunks of ${value} bytes`);
  }
  return { case: chunking.kind === 'fixed' ? 'fixedBytes' : 'averageBytes', value };
}

/** Returns the rows of the chunks from `start` on. A chunk that the store lacks has a hash of zeros. */
export async function storedPage(store: BlobStore, manifest: Manifest, start: number): Promise<Uint8Array> {
  const { bytes: end, chunkCount } = manifest;
  if (chunkCount > transferLimits.storedChunksCountMax) throw unlistable(`the file has ${chunkCount} chunks`);
  const rows: Uint8Array[] = [];
  for await (const chunks of storedChunks(store, manifest, { start, end })) {
    const found = await store.stat(chunks.map(({ digest }) => digest.hash));
    for (const [index, { digest }] of chunks.entries()) {
      const { size } = digest;
      if (size > transferLimits.listedChunkBytesMax) throw unlistable(`the file has a chunk of ${size} bytes`);
      rows.push(encodeRow(size, found[index]?.size === size ? digest.hash : noHash));
    }
    if (rows.length >= storedPageChunksCountMax) break;
  }
  return concatBytes(rows);
}

/**
 * Returns `storedChunks` for the steps of one call, which throws `too_large` beyond `countMax` chunks. The size of the base
 * is no bound, because a few manifest nodes that repeat their children can list any number of chunks.
 */
export function reusableChunks(
  store: BlobStore,
  manifest: Manifest,
  signal: AbortSignal,
  countMax: number = transferLimits.storedChunksCountMax,
): (range: ByteRange) => AsyncGenerator<PlacedChunk[]> {
  let count = 0;
  return async function* (range) {
    for await (const chunks of storedChunks(store, manifest, range)) {
      throwIfCanceled(signal);
      count += chunks.length;
      if (Math.max(count, manifest.chunkCount) > countMax) {
        throw new CairnError('too_large', `neither the reused chunks nor those of their base may exceed ${countMax}`);
      }
      yield chunks;
    }
  };
}

/**
 * Makes chunks of blobs that a client names. No index has their SHA-256 hashes, so it reads each distinct one, unless the client
 * has `claimed` the hashes. Either way, a disk finds damage before a new file depends on it, as for an upload of the bytes.
 */
export async function namedChunks(
  store: BlobStore,
  digests: readonly Digest[],
  claimed: Uint8Array,
  signal: AbortSignal,
): Promise<Chunk[]> {
  const distinct = [...new Map(digests.map((digest) => [digestKey(digest), digest]))];
  if (claimed.length > 0) {
    const hashes = distinct.map(([, { hash }]) => hash);
    const missing = (await store.stat(hashes, { intent: 'hold', precedesWrite: true, verifies: true })).indexOf(
      undefined,
    );
    if (missing >= 0) throw new CairnError('not_found', `chunk ${formatHash(hashes[missing]!)} is missing or damaged`);
    return digests.map((digest, i) => ({
      digest,
      sha256: Uint8Array.from(claimed.subarray(sha256Bytes * i, sha256Bytes * (i + 1))),
    }));
  }
  const checksums = new Map(
    await concurrently(distinct, chunkReadsConcurrencyMax, signal, async ([key, digest]) => {
      // A store that serves from memory would otherwise never let other calls run.
      await yieldTurn(signal);
      const { handle } = await openRange(store, { digest });
      return [key, await sha256Of(handle)] as const;
    }),
  );
  return digests.map((digest) => ({ digest, sha256: checksums.get(digestKey(digest))! }));
}

/**
 * Checks the SHA-256 of the first stored chunk. A client that claims them, or that has built the manifest of a base, may get
 * all of them wrong, which later versions would inherit.
 */
export async function* spotChecked(store: BlobStore, pieces: AsyncIterable<FilePiece>): AsyncGenerator<FilePiece> {
  let isChecked = false;
  for await (const piece of pieces) {
    if (!isChecked && !(piece instanceof Uint8Array)) {
      const chunk = piece[0]!;
      if (!(await hasListedSha256(store, chunk)))
        throw damagedContent(`chunk ${formatChunkId(chunk.digest)} does not have its listed SHA-256`);
      isChecked = true;
    }
    yield piece;
  }
}

/** Yields the chunks of a range in batches. Throws `invalid_argument` if the range splits a chunk. */
async function* storedChunks(store: BlobStore, manifest: Manifest, range: ByteRange): AsyncGenerator<PlacedChunk[]> {
  let batch: PlacedChunk[] = [];
  for await (const chunk of new ManifestReader(store, manifest).chunksIn(range)) {
    if (chunk.offset < range.start || chunk.offset + chunk.digest.size > range.end) {
      throw new CairnError('invalid_argument', `bytes ${range.start} to ${range.end} are not whole stored chunks`);
    }
    if (batch.push(chunk) < protocolLimits.manifestRowsCountMax) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}

function unlistable(reason: string): CairnError {
  return new CairnError('failed_precondition', `stored chunks cannot be listed, because ${reason}`);
}
