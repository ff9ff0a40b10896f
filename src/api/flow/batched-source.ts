// Turns data events into an async iterator of batches for the store, which is faster with a few large pieces than with
// the 16 or 64 KiB of a socket read. Bytes are copied synchronously as they arrive. When the buffers are full, the
// sender gets backpressure. A batch is valid until the store requests the next.

import type { BatchBuffers } from './batch-buffers.js';

/** The producer of the bytes. It calls `BatchedSource.advance` whenever its state changes. */
export interface BatchFeed {
  /** Called when the store requests the next batch. */
  onRead(): void;
  /** Copies received bytes into the buffers until they are full. Throws if the input is invalid or receiving failed. */
  fill(): void;
  /** Whether all bytes have been copied. */
  readonly hasEnded: boolean;
  resume(): void;
  /** Called when the store has read everything or stops early. Must be idempotent. */
  leave(): void;
}

type Step = IteratorResult<Uint8Array, undefined>;

const done: Step = { done: true, value: undefined };

interface PendingRead {
  readonly resolve: (step: Step) => void;
  readonly reject: (error: unknown) => void;
}

export class BatchedSource implements AsyncIterator<Uint8Array, undefined> {
  failure: unknown;
  #hasLeft = false;
  /** Whether a partial batch is scheduled for the end of this event loop iteration. */
  #isDeliveryScheduled = false;
  #pending: PendingRead | undefined;

  constructor(
    private readonly feed: BatchFeed,
    private readonly batches: BatchBuffers,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<Step> {
    if (this.#hasLeft) return this.failure === undefined ? Promise.resolve(done) : Promise.reject(this.failure);
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.batches.release();
      this.feed.onRead();
      this.advance();
    });
  }

  return(): Promise<Step> {
    this.#leave();
    this.#pending?.resolve(done);
    this.#pending = undefined;
    return Promise.resolve(done);
  }

  #leave(): void {
    this.#hasLeft = true;
    this.feed.leave();
  }

  /** Buffers the bytes that have arrived, and completes the store's pending read if there is one. */
  advance(): void {
    if (this.#hasLeft) return;
    try {
      if (this.failure === undefined) this.feed.fill();
    } catch (error) {
      this.failure = error;
    }
    if (this.#pending === undefined) return;
    if (this.failure !== undefined || this.feed.hasEnded || this.batches.isFull) this.#deliver();
    else if (!this.#isDeliveryScheduled && !this.batches.isEmpty) {
      // More bytes may arrive in this event loop iteration. Deliver the batch at its end.
      this.#isDeliveryScheduled = true;
      setImmediate(() => {
        this.#isDeliveryScheduled = false;
        this.#deliver();
      });
    }
    if (this.#pending !== undefined) this.feed.resume();
  }

  #deliver(): void {
    const pending = this.#pending;
    if (pending === undefined) return;
    const { hasEnded } = this.feed;
    const batch = this.failure === undefined ? this.batches.take() : undefined;
    if (batch === undefined && this.failure === undefined && !hasEnded) return;
    this.#pending = undefined;
    if (batch !== undefined) {
      pending.resolve({ done: false, value: batch });
      // The other buffer is free.
      if (!hasEnded) this.feed.resume();
      return;
    }
    this.#leave();
    if (this.failure === undefined) pending.resolve(done);
    else pending.reject(this.failure);
  }
}
