// Read-ahead of one piece of a file. If the consumer stalls, the piece is dropped and later read again, so that many
// stalled readers do not each pin a large buffer.

import type { Clock } from '../../base/clock.js';
import { memoryLimits } from '../../base/limits/memory.js';

export interface CutPiece {
  readonly bytes: Uint8Array;
  /** Reads the same bytes again. */
  readonly again: () => Promise<Uint8Array>;
}

export class ReadAheadPiece {
  #result: Promise<IteratorResult<CutPiece>> | undefined;
  #again: CutPiece['again'] | undefined;
  readonly #cancelWatch: () => void;

  /** Starts the read. Calls `onStalled` if the bytes are dropped. */
  constructor(source: AsyncGenerator<CutPiece>, clock: Clock, onStalled: () => void) {
    this.#result = source.next();
    // `take` reports a failed read. Until then, avoid an unhandled rejection.
    this.#result.catch(() => {});
    let cancelled = false;
    const cancelTimer = clock.after(memoryLimits.stalledPieceMilliseconds, () => {
      this.#result?.then(
        (result) => {
          if (cancelled || result.done) return;
          this.#again = result.value.again;
          this.#result = undefined;
          onStalled();
        },
        () => {},
      );
    });
    const cancelWatch = () => {
      cancelled = true;
      cancelTimer();
    };
    this.#cancelWatch = cancelWatch;
  }

  /** Returns the piece, or undefined at the end of the file. */
  async take(): Promise<Uint8Array | undefined> {
    this.#cancelWatch();
    if (this.#again !== undefined) return this.#again();
    const result = await this.#result!;
    return result.done ? undefined : result.value.bytes;
  }

  /** Discards the piece. Resolves when its read is no longer in flight. */
  async drop(): Promise<void> {
    this.#cancelWatch();
    await this.#result?.catch(() => {});
  }
}
