// Read-ahead for an open blob: reads the next piece while the caller sends the current one. If the caller stalls, the
// prefetched piece is dropped and the piece size is reset. Pieces end on block boundaries, except the last, so no block
// is read twice. No read starts after the signal aborts.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { PieceSize } from '../../base/memory/piece-size.js';
import { BufferPair, blockStart } from '../../base/node/buffer-pair.js';
import type { BufferScope } from '../../base/node/buffer-scope.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle } from '../../base/store/blob-store.js';

/** Literal bytes, or a range of the blob. */
export type Part = Uint8Array | ByteRange;

export function partBytes(part: Part): number {
  return part instanceof Uint8Array ? part.length : part.end - part.start;
}

/** An open blob, or an encoding of one: `read` then returns the encoded form of a range of the blob. */
export type PieceSource = Pick<BlobHandle, 'digest' | 'read' | 'willRead' | 'pieceBytesMax' | 'close'>;

export interface ReadAheadDeps {
  /** Pays for pieces larger than the first. */
  readonly budget: ByteBudget;
  readonly clock: Clock;
  /** Set if the caller has finished with a piece when it requests the next. Two of these buffers then alternate. */
  readonly buffers?: BufferScope | undefined;
}

/** The start of a piece within the list of parts. */
interface Position {
  readonly index: number;
  /** The offset within a range. */
  readonly offset: number;
}

export class ReadAhead {
  readonly #handle: PieceSource;
  readonly #pieces: readonly Part[];
  readonly #signal: Pick<AbortSignal, 'aborted'>;
  #position: Position = { index: 0, offset: 0 };
  /** The start of the prefetched piece. */
  #aheadPosition: Position = this.#position;
  #ahead: Promise<Uint8Array> | undefined;
  /** Whether the prefetched piece was dropped and must be read again. */
  #dropped = false;
  readonly #size: PieceSize;
  readonly #buffers: BufferPair | undefined;
  #cancelWatch: (() => void) | undefined;

  /** Starts reading. The caller keeps the handle, and may close it after `settle`. */
  constructor(
    handle: PieceSource,
    pieces: readonly Part[],
    signal: Pick<AbortSignal, 'aborted'>,
    private readonly deps: ReadAheadDeps,
  ) {
    this.#handle = handle;
    this.#signal = signal;
    this.#pieces = pieces;
    this.#size = new PieceSize(deps.budget);
    this.#buffers = deps.buffers && new BufferPair(deps.buffers);
    this.#ahead = this.#read();
  }

  /** Returns the next piece and prefetches the one after it. Undefined at the end or after an abort. */
  async next(): Promise<Uint8Array | undefined> {
    this.#cancelWatch?.();
    if (this.#signal.aborted) return undefined;
    if (this.#dropped) {
      this.#dropped = false;
      await this.#ahead?.catch(() => {});
      this.#size.giveBack();
      this.#ahead = this.#read();
    }
    const piece = await this.#ahead;
    this.#size.taken(piece?.length ?? 0);
    this.#ahead = piece && this.#read();
    if (this.#ahead !== undefined) this.#watch();
    return piece;
  }

  /** Stops prefetching, and resolves when no read is in flight. */
  async settle(): Promise<void> {
    this.#cancelWatch?.();
    this.#position = { index: this.#pieces.length, offset: 0 };
    this.#size.giveBack();
    await this.#ahead?.catch(() => {});
  }

  #watch(): void {
    this.#cancelWatch = this.deps.clock.after(memoryLimits.stalledPieceMilliseconds, () => this.#drop());
  }

  /** Drops the prefetched piece after a stall. The caller still holds the previous piece. */
  #drop(): void {
    this.#dropped = true;
    this.#position = this.#aheadPosition;
    this.#buffers?.forget();
    this.#size.shrink();
    // Keep the promise until the read ends, because the handle is in use until then.
    const reading = this.#ahead;
    const forget = () => {
      if (this.#ahead === reading) this.#ahead = undefined;
    };
    reading?.then(forget, forget);
  }

  #read(): Promise<Uint8Array> | undefined {
    if (this.#signal.aborted) return undefined;
    const piece = this.#cut();
    if (piece === undefined) return undefined;
    const reading = piece instanceof Uint8Array ? Promise.resolve(piece) : this.#readRange(piece);
    // The error is thrown by `next`; until then it must not count as unhandled.
    reading.catch(() => {});
    return reading;
  }

  #readRange(range: ByteRange): Promise<Uint8Array> {
    return this.#handle.read(range, this.#buffers?.scratchFor(range, this.#handle.digest.size));
  }

  /** Advances the position, and returns the piece to read. */
  #cut(): Part | undefined {
    for (;;) {
      this.#aheadPosition = this.#position;
      const { index, offset } = this.#position;
      const part = this.#pieces[index];
      if (part === undefined) return undefined;
      const after = { index: index + 1, offset: 0 };
      if (part instanceof Uint8Array) {
        this.#position = after;
        return part;
      }
      if (offset === 0) this.#handle.willRead?.(part);
      const start = part.start + offset;
      // A remainder that fits one piece is read whole, regardless of block boundaries.
      const isLast = part.end - start <= this.#size.bytes;
      const end = isLast ? part.end : blockStart(start + this.#size.bytes);
      this.#position = end < part.end ? { index, offset: end - part.start } : after;
      const { pieceBytesMax = Number.POSITIVE_INFINITY } = this.#handle;
      if (end < part.end && this.#size.bytes < pieceBytesMax) this.#size.grow();
      if (start < end) return { start, end };
    }
  }
}
