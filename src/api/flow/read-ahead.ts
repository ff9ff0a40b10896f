// Reads an open blob piece by piece, one piece ahead: the next is read while the caller sends the one before it. When the
// caller stalls, the piece that was read ahead is dropped, and pieces begin small again. All pieces but the last end where a
// block of the blob ends, so that no block is read twice. No read begins after the signal aborts.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { BlobHandle } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import { BufferPair, blockStart } from '../../base/node/buffer-pair.js';
import { PieceSize } from '../../base/piece-size.js';
import type { ByteRange } from '../../base/range.js';

/** Bytes to be sent as they are, or a range of the blob. */
export type Part = Uint8Array | ByteRange;

export interface ReadAheadDeps {
  /** Grants the memory for pieces larger than the first. */
  readonly budget: ByteBudget;
  readonly clock: Clock;
  /** The caller is done with each piece when it asks for the next, so two buffers can be used in turn. */
  readonly recycles?: true;
}

/** Where in the parts the next piece begins. */
interface Place {
  readonly index: number;
  /** In a range: how many of its bytes lie before the piece. */
  readonly offset: number;
}

export class ReadAhead {
  readonly #handle: BlobHandle;
  readonly #pieces: readonly Part[];
  readonly #signal: Pick<AbortSignal, 'aborted'>;
  readonly #deps: ReadAheadDeps;
  #place: Place = { index: 0, offset: 0 };
  /** Where the piece that is read ahead begins. */
  #aheadPlace: Place = this.#place;
  #ahead: Promise<Uint8Array> | undefined;
  /** The piece that was read ahead was dropped, and has to be read again. */
  #dropped = false;
  readonly #size: PieceSize;
  readonly #buffers = new BufferPair();
  #cancelWatch: (() => void) | undefined;

  /** Starts reading. The caller keeps the handle, and may close it after `settle`. */
  constructor(handle: BlobHandle, pieces: readonly Part[], signal: Pick<AbortSignal, 'aborted'>, deps: ReadAheadDeps) {
    this.#handle = handle;
    this.#signal = signal;
    this.#deps = deps;
    this.#pieces = pieces;
    this.#size = new PieceSize(deps.budget);
    this.#ahead = this.#read();
  }

  /** The next piece; undefined after the last, or when the signal has aborted. Starts reading the one after it. */
  async next(): Promise<Uint8Array | undefined> {
    this.#cancelWatch?.();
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

  /** Begins no further read, and resolves when none is under way. */
  async settle(): Promise<void> {
    this.#cancelWatch?.();
    this.#place = { index: this.#pieces.length, offset: 0 };
    this.#size.giveBack();
    await this.#ahead?.catch(() => {});
  }

  /** To be called when the caller is done with all pieces, if those were recycled: others may use their memory. */
  recycle(): void {
    this.#buffers.giveBack();
  }

  #watch(): void {
    this.#cancelWatch = this.#deps.clock.after(limits.stalledPieceMilliseconds, () => this.#drop());
  }

  /** Drops the piece that was read ahead, since the caller has not asked for it. The caller still holds the piece before it. */
  #drop(): void {
    this.#dropped = true;
    this.#place = this.#aheadPlace;
    this.#buffers.forget();
    this.#size.shrink();
    // The promise is forgotten only when the read has ended: until then the handle is in use.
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
    // Its failure is thrown where it is awaited; until then it must not count as unhandled.
    reading.catch(() => {});
    return reading;
  }

  #readRange(range: ByteRange): Promise<Uint8Array> {
    const { recycles } = this.#deps;
    return this.#handle.read(range, recycles && this.#buffers.scratchFor(range, this.#handle.digest.size));
  }

  /** The next piece of the parts. */
  #cut(): Part | undefined {
    for (;;) {
      this.#aheadPlace = this.#place;
      const { index, offset } = this.#place;
      const part = this.#pieces[index];
      if (part === undefined) return undefined;
      const behind = { index: index + 1, offset: 0 };
      if (part instanceof Uint8Array) {
        this.#place = behind;
        return part;
      }
      const start = part.start + offset;
      // A rest that is no longer than one piece is read at once, wherever its blocks end.
      const isLast = part.end - start <= this.#size.bytes;
      const end = isLast ? part.end : blockStart(start + this.#size.bytes);
      this.#place = end < part.end ? { index, offset: end - part.start } : behind;
      if (end < part.end) this.#size.grow();
      if (start < end) return { start, end };
    }
  }
}
