// Gives one stream to several readers, piece by piece. The next piece is asked for when every reader is done with the last one, since
// its memory may then be used again. A reader that holds up the others for too long is left behind.

import { Interruptible } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import { tooSlow } from '../peers/node-stores.js';

/** A process that was frozen finds its timer over, though nobody was slow. So the time is measured in parts, of which it costs one. */
const patienceParts = 4;

interface Reader {
  /** Resolves what the reader waits for; undefined while it works on a piece. */
  take: ((piece: Promise<IteratorResult<Uint8Array>>) => void) | undefined;
  /** Aborted when the reader is left behind. */
  readonly leaving: AbortController;
}

export interface SharedPieces {
  readonly pieces: AsyncIterable<Uint8Array>;
  /** Raised when the others go on without this reader. */
  readonly left: AbortSignal;
  /** To be called when the reader needs no more, so that the others do not wait for it. */
  leave(): void;
}

export class SharedSource {
  readonly #source: Interruptible;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #readers = new Set<Reader>();
  #cancelPatience: (() => void) | undefined;
  #failure: { readonly reason: unknown } | undefined;

  constructor(source: AsyncIterable<Uint8Array>, clock: Pick<Clock, 'after'>) {
    this.#source = new Interruptible(source);
    this.#clock = clock;
  }

  /** What the source itself failed with. */
  get failure(): { readonly reason: unknown } | undefined {
    return this.#failure;
  }

  /** All readers must be made before the first begins to read. */
  reader(): SharedPieces {
    const reader: Reader = { take: undefined, leaving: new AbortController() };
    this.#readers.add(reader);
    const leave = () => {
      this.#readers.delete(reader);
      this.#goOn();
    };
    const pieces: AsyncIterable<Uint8Array> = {
      [Symbol.asyncIterator]: () => ({
        next: () => {
          if (!this.#readers.has(reader)) return Promise.reject(tooSlow);
          return new Promise((resolve) => {
            reader.take = resolve;
            this.#goOn();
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

  /** Ends the wait for a source that nobody needs any more. */
  abandon(): void {
    this.#cancelPatience?.();
    this.#source.abandon();
  }

  #goOn(): void {
    const waiting = [...this.#readers].filter(({ take }) => take !== undefined);
    if (waiting.length === 0) return;
    if (waiting.length < this.#readers.size) {
      if (this.#cancelPatience === undefined) this.#bePatient(patienceParts);
      return;
    }
    this.#cancelPatience?.();
    this.#cancelPatience = undefined;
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

  #bePatient(parts: number): void {
    this.#cancelPatience = this.#clock.after(limits.copyStallMillisecondsMax / patienceParts, () => {
      if (parts > 1) this.#bePatient(parts - 1);
      else this.#leaveSlowBehind();
    });
  }

  #leaveSlowBehind(): void {
    this.#cancelPatience = undefined;
    for (const reader of this.#readers) {
      if (reader.take !== undefined) continue;
      this.#readers.delete(reader);
      reader.leaving.abort(tooSlow);
    }
    this.#goOn();
  }
}
