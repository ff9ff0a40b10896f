// Limits the concurrent requests on a route. A request waits for its turn as long as the requests before it make
// progress, so a slow link delays the queue, and a dead server fails it.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import type { Clock } from '../../../base/clock.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { FailedAttempt } from './attempts.js';
import type { S3Response } from './exchange.js';

export class ConnectionPool {
  readonly #connections: Semaphore;
  #respondedAt = Number.NEGATIVE_INFINITY;
  /** The last network failure, unless a response has arrived since. */
  #failure: FailedAttempt | undefined;

  constructor(
    connectionsCountMax: number,
    private readonly clock: Clock,
  ) {
    this.#connections = new Semaphore(connectionsCountMax);
  }

  /** Calls `send` once a connection is free. Fails with `canceled` as soon as the signal aborts. */
  run(send: () => Promise<S3Response>, signal: AbortSignal): Promise<S3Response> {
    const queuedAt = this.clock.monotonic();
    const running = this.#connections.run(async () => {
      signal.throwIfAborted();
      const silentMilliseconds = this.clock.monotonic() - Math.max(queuedAt, this.#respondedAt);
      if (this.#failure !== undefined && silentMilliseconds >= bucketLimits.objectCallMillisecondsMax) {
        throw new FailedAttempt(this.#failure.message, { silentMilliseconds });
      }
      try {
        const response = await send();
        this.#respondedAt = this.clock.monotonic();
        this.#failure = undefined;
        return response;
      } catch (error) {
        if (error instanceof FailedAttempt) this.#failure = error;
        throw error;
      }
    });
    return unlessCanceled(running, signal);
  }
}
