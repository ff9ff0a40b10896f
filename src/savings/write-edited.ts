// The receiving half of an edited blob, in any thread. It hashes all bytes, for the blob's digest and its outboard. A piece that is a
// stored chunk goes into the manifest as it is, and only the bytes between such pieces are cut and written.

import { interruptible, throwIfCanceled } from '../base/async/interruptible.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { WriteOptions, WriteResult } from '../base/store/blob-store.js';
import type { Chunk } from '../format/chunk/chunk.js';
import type { Chunking } from '../format/chunk/chunking.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { verified } from '../lib/blake3/verified.js';
import type { ChunkBatch, ChunkSink, StoringSink } from '../names/file/chunk-sink.js';
import { ChunkWriter, type ChunkWriterDeps } from '../names/file/chunk-writer.js';
import type { Outboards } from '../store/cas/outboards/outboards.js';
import type { CopiedRange } from './savings-backend.js';
import { BasePiece, ChunkPiece } from './stored-piece.js';

/** The copied ranges that an edit passes to the conversion of its base, which reads all else. */
const copiedRangesCountMax = 16_384;

export interface BlobEdit extends Pick<WriteOptions, 'collectable' | 'copiesMin'> {
  readonly digest: Digest;
  /** The base, unless it is stored as chunks already. */
  readonly wholeBase: BlobHash | undefined;
  /** About how many bytes are in the chunks that the two have in common. */
  readonly sharedBytes: number;
}

/** The calls to the main thread. */
export interface BlobEdits {
  /** Returns the manifest of a blob that is stored as chunks. It may also return that of a blob that was just deleted. */
  manifestOf(hash: BlobHash): Promise<Manifest | undefined>;
  /** Returns undefined if the blob must be written whole. */
  beginBlob(edit: BlobEdit): Promise<BlobSink | undefined>;
}

export interface BlobSink extends ChunkSink, Pick<StoringSink, 'reuse'> {
  /** Stores the last chunks, the manifest and the blob. The caller must have checked the blob's digest. */
  commit(last: ChunkBatch, copies: readonly CopiedRange[]): Promise<WriteResult>;
}

/**
 * Like `BlobStore.write`. The caller closes the sink. The pieces must not exceed the expected size. A `ChunkPiece` is reused,
 * and the range of a `BasePiece` is passed to the conversion of the base.
 */
export async function writeEdited(
  deps: ChunkWriterDeps & { readonly sink: BlobSink; readonly outboards?: Pick<Outboards, 'beginUpload'> },
  pieces: AsyncIterable<Uint8Array>,
  { expect, signal }: { readonly expect: Digest; readonly signal: AbortSignal | undefined },
): Promise<WriteResult> {
  const { sink } = deps;
  const outboard = await deps.outboards?.beginUpload(expect.size);
  let writer: ChunkWriter | undefined;
  const reused: Chunk[] = [];
  const copies = new CopiedRanges(deps.chunking);
  const listReused = () => (reused.length > 0 ? sink.reuse(reused.splice(0)) : undefined);
  try {
    const hasher = outboard?.createHasher();
    for await (const piece of verified(interruptible(pieces, signal), expect, undefined, hasher)) {
      if (outboard) await outboard.flush();
      copies.add(piece);
      if (!(piece instanceof ChunkPiece)) {
        await listReused();
        writer ??= new ChunkWriter(deps);
        await writer.take(piece);
        continue;
      }
      if (writer !== undefined) await sink.write(await writer.finish());
      await writer?.close();
      writer = undefined;
      if (reused.push(piece.chunk) === protocolLimits.manifestRowsCountMax) await listReused();
    }
    await listReused();
    writer ??= new ChunkWriter(deps);
    const last = await writer.finish();
    throwIfCanceled(signal);
    const written = await sink.commit(last, copies.finish());
    if (outboard) await outboard.publish(expect);
    return written;
  } finally {
    if (outboard) await outboard.discard();
    await writer?.close();
  }
}

/** Joins the pieces that continue each other in the base. It drops ranges that are too short to have a typical chunk. */
class CopiedRanges {
  readonly #ranges: CopiedRange[] = [];
  readonly #lengthMin: number;
  #open: CopiedRange | undefined;
  #bytes = 0;

  constructor(chunking: Chunking) {
    this.#lengthMin = chunking.kind === 'fixed' ? chunking.chunkBytes : chunking.averageBytes;
  }

  add(piece: Uint8Array): void {
    const { length } = piece;
    const baseStart = piece instanceof BasePiece ? piece.baseStart : undefined;
    const open = this.#open;
    if (open !== undefined && baseStart === open.baseStart + open.length) {
      this.#open = { ...open, length: open.length + length };
    } else {
      this.#endRange();
      if (baseStart !== undefined) this.#open = { start: this.#bytes, baseStart, length };
    }
    this.#bytes += length;
  }

  finish(): readonly CopiedRange[] {
    this.#endRange();
    return this.#ranges;
  }

  #endRange(): void {
    const open = this.#open;
    if (open && open.length >= this.#lengthMin && this.#ranges.length < copiedRangesCountMax) this.#ranges.push(open);
    this.#open = undefined;
  }
}
