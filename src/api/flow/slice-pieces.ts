// Streams a BLAKE3 slice (a range with its proof) of an open blob, piece by piece.

import { memoryLimits } from '../../base/limits/memory.js';
import { scratchBytes } from '../../base/node/buffer-pair.js';
import { BufferScope } from '../../base/node/buffer-scope.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import { SliceEncoder } from '../../lib/blake3/slice/slice-encoder.js';
import { SubtreeHasher } from '../../lib/blake3/slice/subtree-hasher.js';
import type { OpenParents, Outboards } from '../../store/cas/outboards/outboards.js';
import { ReadAhead, type ReadAheadDeps } from './read-ahead.js';

export interface SlicePiecesDeps extends ReadAheadDeps {
  readonly outboards: Pick<Outboards, 'open'>;
}

/** The blob's bytes, in whole chunk groups. */
type Blocks = Pick<ReadAhead, 'next' | 'settle'>;

/** Equals the initial memory of `ReadAhead`: two pieces. */
const onePieceBytesMax = 2 * memoryLimits.firstReadBytes;

export type OpenSlice = Pick<SlicePieces, 'next' | 'close'>;

export class SlicePieces {
  #memory: Uint8Array = new Uint8Array(0);
  /** The piece being encoded. The outboard must stay open until it is done. */
  #making: Promise<Uint8Array | undefined> = Promise.resolve(undefined);

  private constructor(
    private readonly handle: BlobHandle,
    private readonly parents: OpenParents,
    private readonly encoder: SliceEncoder,
    private readonly blocks: Blocks,
    /** For the blob's bytes, which only the encoder reads. */
    private readonly blockBuffers: BufferScope,
    /** Set if the caller has finished with a piece when it requests the next, unless the signal has aborted. */
    private readonly pieceBuffers: BufferScope | undefined,
  ) {}

  /** Takes ownership of the handle, and closes it in `close` or on failure. */
  static async open(
    handle: BlobHandle,
    range: ByteRange,
    signal: AbortSignal,
    { outboards, budget, clock, buffers }: SlicePiecesDeps,
  ): Promise<OpenSlice> {
    const forwarded = handle.readSlice?.(range);
    if (forwarded !== undefined) {
      return {
        next: async () => (await forwarded.next()).value,
        close: () => handle.close().finally(() => forwarded.return(undefined)),
      };
    }
    try {
      const hasher = await SubtreeHasher.load();
      const parents = await outboards.open(handle.digest, signal);
      const encoder = new SliceEncoder(hasher, handle.digest, range, parents);
      const { covered } = encoder;
      const blockBuffers = new BufferScope();
      const blocks =
        covered.end - covered.start <= onePieceBytesMax
          ? readInOnePiece(handle, covered, blockBuffers)
          : new ReadAhead(handle, [covered], signal, { budget, clock, buffers: blockBuffers });
      return new SlicePieces(handle, parents, encoder, blocks, blockBuffers, buffers);
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** Undefined after the last piece. An abort ends the pieces early, and leaves the previous one intact. */
  next(): Promise<Uint8Array | undefined> {
    this.#making = this.#make();
    return this.#making;
  }

  async #make(): Promise<Uint8Array | undefined> {
    const block = await this.blocks.next();
    return block && this.encoder.encode(block, (length) => this.#memoryFor(length));
  }

  /** Reuses a buffer of about this length, so that the buffer shrinks again after a stall. */
  #memoryFor(length: number): Uint8Array {
    const buffers = this.pieceBuffers;
    if (buffers === undefined) return new Uint8Array(length);
    const isFitting = this.#memory.length >= length && this.#memory.length <= 2 * length;
    if (!isFitting) {
      buffers.release(this.#memory, false);
      this.#memory = buffers.take(length);
    }
    return this.#memory;
  }

  async close(): Promise<void> {
    await this.blocks.settle();
    await this.#making.catch(() => {});
    this.blockBuffers.end(true);
    await this.parents.close();
    await this.handle.close();
  }
}

/** Reads a short range as one piece. The empty blob also yields a piece, because its slice has a header. */
function readInOnePiece(handle: BlobHandle, range: ByteRange, buffers: BufferScope): Blocks {
  let isRead = false;
  return {
    async next() {
      if (isRead) return undefined;
      isRead = true;
      if (range.end === 0) return new Uint8Array(0);
      return handle.read(range, buffers.take(scratchBytes(range, handle.digest.size)));
    },
    // Nothing is prefetched.
    settle: async () => {},
  };
}
