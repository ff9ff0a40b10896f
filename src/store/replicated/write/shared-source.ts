// Tees one stream to several readers in lockstep. The next piece is read only when every reader has finished the last
// one, because the source may reuse its buffer. A reader that stalls the others for too long is dropped.

import { Interruptible } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { tooSlow } from '../peers/node-stores.js';

/** The stall timeout is measured in this many steps, so that a pause of this process costs a reader only one step. */
const stallStepsCount = 4;
/** How long a streamed write waits for one stalled replica before the others continue without it. */
export const replicaStallMillisecondsMax = 3000;

interface Reader {
  /** Resolves the reader's pending `next`; undefined while the reader is processing a piece. */
  take: ((piece: Promise<IteratorResult<Uint8Array>>) => void) | undefined;
  readonly leaving: AbortController;
}

export interface SharedPieces {
  readonly pieces: AsyncIterable<Uint8Array>;
  /** Aborts when this reader is dropped for being too slow. */
  readonly left: AbortSignal;
  /** Call this when the reader is finished, so that the others do not wait for it. */
  leave(): void;
}

export class SharedSource {
  readonly #source: Interruptible;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #readers = new Set<Reader>();
  #cancelStallTimer: (() => void) | undefined;
  #failure: { readonly reason: unknown } | undefined;

  constructor(source: AsyncIterable<Uint8Array>, clock: Pick<Clock, 'after'>) {
    this.#source = new Interruptible(source);
    this.#clock = clock;
  }

  get failure(): { readonly reason: unknown } | undefined {
    return this.#failure;
  }

  /** All readers must be created before any of them starts to read. */
  reader(): SharedPieces {
    const reader: Reader = { take: undefined, leaving: new AbortController() };
    this.#readers.add(reader);
    const leave = () => {
      this.#readers.delete(reader);
      this.#advance();
    };
    const pieces: AsyncIterable<Uint8Array> = {
      [Symbol.asyncIterator]: () => ({
        next: () => {
          if (!this.#readers.has(reader)) return Promise.reject(tooSlow);
          return new Promise((resolve) => {
            reader.take = resolve;
            this.#advance();
          });
        },
        async return() {
          leave();
          return { done: true, value: undefined };
        },
      }),
    };
    return { pieces, left: reader.leaving.signal, leave };
  }

  abandon(): void {
    this.#cancelStallTimer?.();
    this.#source.abandon();
  }

  #advance(): void {
    const waiting = [...this.#readers].filter(({ take }) => take !== undefined);
    if (waiting.length === 0) return;
    if (waiting.length < this.#readers.size) {
      if (this.#cancelStallTimer === undefined) this.#startStallTimer(stallStepsCount);
      return;
    }
    this.#cancelStallTimer?.();
    this.#cancelStallTimer = undefined;
    const next = this.#source.next().then(
      (value): IteratorResult<Uint8Array> => (value === undefined ? { done: true, value } : { done: false, value }),
      (reason) => {
        this.#failure ??= { reason };
        throw reason;
      },
    );
    for (const reader of waiting) {
      const { take } = reader;
      reader.take = undefined;
      take!(next);
    }
  }

  #startStallTimer(steps: number): void {
    this.#cancelStallTimer = this.#clock.after(replicaStallMillisecondsMax / stallStepsCount, () => {
      if (steps > 1) this.#startStallTimer(steps - 1);
      else this.#dropStalled();
    });
  }

  #dropStalled(): void {
    this.#cancelStallTimer = undefined;
    for (const reader of this.#readers) {
      if (reader.take !== undefined) continue;
      this.#readers.delete(reader);
      reader.leaving.abort(tooSlow);
    }
    this.#advance();
  }
}
