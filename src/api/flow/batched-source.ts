// A byte source for the store that is filled by events. Received bytes are copied into batches at once, without a promise,
// since the store is faster with few large pieces than with the 16 or 64 KiB that a connection brings. When the batches are
// full, the sender is held up until the store asks for more. Each batch is valid until the store asks for the next.

import type { BatchBuffers } from './batch-buffers.js';

/** Where the bytes come from. The feed calls `BatchedSource.advance` whenever something has changed. */
export interface BatchFeed {
  /** The store has taken what it was given, and asks for more. */
  asked(): void;
  /** Copies received bytes into the batches, as far as there is room. Throws when they are wrong, or receiving failed. */
  fill(): void;
  /** Nothing more will come into the batches. */
  readonly hasEnded: boolean;
  /** Lets the sender go on if it was held up. */
  resume(): void;
  /** The store has taken everything, or wants no more. May be called again. */
  leave(): void;
}

type Step = IteratorResult<Uint8Array, undefined>;

const done: Step = { done: true, value: undefined };

interface Question {
  readonly resolve: (step: Step) => void;
  readonly reject: (error: unknown) => void;
}

export class BatchedSource implements AsyncIterator<Uint8Array, undefined> {
  failure: unknown;
  readonly #feed: BatchFeed;
  readonly #batches: BatchBuffers;
  #hasLeft = false;
  /** At the end of this turn of the event loop the store gets what has come by then. */
  #answersSoon = false;
  #question: Question | undefined;

  constructor(feed: BatchFeed, batches: BatchBuffers) {
    this.#feed = feed;
    this.#batches = batches;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<Step> {
    if (this.#hasLeft) return this.failure === undefined ? Promise.resolve(done) : Promise.reject(this.failure);
    return new Promise((resolve, reject) => {
      this.#question = { resolve, reject };
      this.#batches.release();
      this.#feed.asked();
      this.advance();
    });
  }

  return(): Promise<Step> {
    this.#leave();
    this.#question?.resolve(done);
    this.#question = undefined;
    return Promise.resolve(done);
  }

  #leave(): void {
    this.#hasLeft = true;
    this.#feed.leave();
  }

  /** Takes what has come, as far as there is room for it, and answers the store if it waits. */
  advance(): void {
    if (this.#hasLeft) return;
    try {
      if (this.failure === undefined) this.#feed.fill();
    } catch (error) {
      this.failure = error;
    }
    if (this.#question === undefined) return;
    if (this.failure !== undefined || this.#feed.hasEnded || this.#batches.isFull) this.#answer();
    else if (!this.#answersSoon && !this.#batches.isEmpty) {
      // More may come in this turn of the event loop; what has come by its end does not wait any longer.
      this.#answersSoon = true;
      setImmediate(() => {
        this.#answersSoon = false;
        this.#answer();
      });
    }
    if (this.#question !== undefined) this.#feed.resume();
  }

  #answer(): void {
    const question = this.#question;
    if (question === undefined) return;
    const { hasEnded } = this.#feed;
    const batch = this.failure === undefined ? this.#batches.take() : undefined;
    if (batch === undefined && this.failure === undefined && !hasEnded) return;
    this.#question = undefined;
    if (batch !== undefined) {
      question.resolve({ done: false, value: batch });
      // The other buffer has room.
      if (!hasEnded) this.#feed.resume();
      return;
    }
    this.#leave();
    if (this.failure === undefined) question.resolve(done);
    else question.reject(this.failure);
  }
}
