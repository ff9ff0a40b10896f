// Reads ranges of a blob that is stored as a manifest of chunks. Chunks are ordinary blobs, so their own checksums verify
// them. A chunk or manifest node that is missing or damaged makes the read fail with `corrupt`.

import { type Digest, formatHash } from '../../../base/digest.js';
import { errorCode, lostContent } from '../../../base/errors.js';
import { savingsLimits } from '../../../base/limits/savings.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import { type LocatedChunk, locateChunks } from '../../../format/chunk/locate-chunks.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../../format/chunk/manifest-reader.js';
import { joinChunks, readChunks } from '../../../format/chunk/read-chunks.js';
import { compress, rawFrame } from '../../../lib/zstd/zstd.js';
import { frameOf } from './compress-blob.js';
import type { ChunkSource } from './encodable-store.js';

/** How far ahead a reader of a chunked blob resolves the manifest. */
const chunkWindowBytes = 32 * mib;

export interface ChunkedBlobDeps {
  readonly digest: Digest;
  readonly manifest: Manifest;
  readonly chunks: ChunkSource;
  /** Called once, on `close`. */
  readonly onClose?: (() => void) | undefined;
}

export class ChunkedBlob {
  readonly digest: Digest;
  /** The chunks that overlap `range`, so that a sequential reader rarely reads the manifest. */
  #window: { readonly range: ByteRange; readonly chunks: readonly LocatedChunk[] } | undefined;
  #isClosed = false;

  constructor(private readonly deps: ChunkedBlobDeps) {
    this.digest = deps.digest;
  }

  /** Like `BlobHandle.read`. */
  read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    return this.#withChunks(range, (chunks) => readChunks(this.deps.chunks, chunks, range, scratch));
  }

  /** Like `BlobHandle.readCompressed`. Chunks that are stored plain are compressed now. */
  readCompressed(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    return this.#withChunks(range, (chunks) => joinChunks(this.deps.chunks, chunks, range, readFrames, scratch));
  }

  async #withChunks(
    range: ByteRange,
    read: (chunks: readonly LocatedChunk[]) => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    try {
      return await read(await this.#chunksIn(range));
    } catch (cause) {
      // A replica reports this if it has lost the chunk since it was opened.
      if (errorCode(cause) !== 'not_found') throw cause;
      throw lostContent(`a chunk of ${formatHash(this.digest.hash)} is missing`, { cause });
    }
  }

  async #chunksIn({ start, end }: ByteRange): Promise<readonly LocatedChunk[]> {
    if (start === end) return [];
    let window = this.#window;
    // The first read may be the only one, so it resolves no more than it needs. A read of the whole blob bypasses the
    // cache of nodes, and so notices their loss.
    if (window === undefined && start > 0) {
      const range = { start, end };
      const chunks = await locateChunks(this.deps.chunks, this.deps.manifest, range);
      if (chunks !== undefined) {
        this.#window = { range, chunks };
        return chunks;
      }
    }
    if (window === undefined || start < window.range.start || end > window.range.end) {
      const range = { start, end: window === undefined ? end : Math.max(end, start + chunkWindowBytes) };
      const chunks: LocatedChunk[] = [];
      for await (const chunk of new ManifestReader(this.deps.chunks, this.deps.manifest).chunksIn(range)) {
        chunks.push(chunk);
      }
      window = { range, chunks };
      this.#window = window;
    }
    return window.chunks.filter(({ offset, digest }) => offset < end && offset + digest.size > start);
  }

  /** Idempotent. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.deps.onClose?.();
  }
}

async function readFrames(chunk: BlobHandle, part: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
  return chunk.readCompressed?.(part, scratch) ?? transientFrame(await chunk.read(part, scratch));
}

/** Most plain chunks are incompressible, so this tries a sample first. */
function transientFrame(bytes: Uint8Array): Uint8Array {
  const sample = bytes.subarray(0, savingsLimits.compressionSampleBytes);
  const gain = 1 - compress(sample, savingsLimits.transientCompressionLevel).length / sample.length;
  return gain < savingsLimits.compressionSampleGainFractionMin
    ? rawFrame(bytes)
    : frameOf(bytes, savingsLimits.transientCompressionLevel);
}
