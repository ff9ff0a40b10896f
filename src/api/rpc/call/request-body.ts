// The bytes of a request on their way to a handler. They are counted, and a read fails when its caller stalls. When a handler stops reading early, the rest stays on the
// connection, since destroying the request would destroy its answer, too. After the answer the rest is read and thrown away for
// a while, so that the answer arrives and the connection can be used again.

import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import { endRequest, linger, lingerOver } from '../../common/linger.js';
import type { NodeRequest } from '../../common/request-listener.js';
import { callerStalled, cutOff } from '../../flow/cut-off.js';

/** Tells `lingerOver` that the call was refused. The status that was sent does not: in many protocols it is always 200. */
const refusedStatus = 400;

export interface RequestBodyDeps {
  readonly request: NodeRequest;
  readonly source: AsyncIterable<Uint8Array>;
  readonly clock: Clock;
}

export class RequestBody implements AsyncIterable<Uint8Array> {
  /** Bytes handed out so far. */
  bytes = 0;
  /** How long a read waits for the caller. */
  silentMillisecondsMax: number = limits.stalledBodyMillisecondsMax;
  /** While this is set, a read waits without a limit. */
  mayBeIdle = false;
  readonly #request: NodeRequest;
  readonly #source: AsyncIterable<Uint8Array>;
  readonly #clock: Clock;
  #iterator: AsyncIterator<Uint8Array> | undefined;
  #ended = false;
  #refusal: Error | undefined;

  constructor({ request, source, clock }: RequestBodyDeps) {
    this.#request = request;
    this.#source = source;
    this.#clock = clock;
  }

  /** Has every read fail with this error until `drain` is called. */
  refuse(error: Error): void {
    this.#refusal = error;
  }

  /** The iterator has no `return`, so a reader that ends early leaves the rest on the connection. */
  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    return { next: () => (this.mayBeIdle ? this.#next() : this.#nextInTime()) };
  }

  #nextInTime(): Promise<IteratorResult<Uint8Array>> {
    return new Promise((resolve, reject) => {
      const cancel = this.#clock.after(this.silentMillisecondsMax, () => reject(callerStalled()));
      this.#next().finally(cancel).then(resolve, reject);
    });
  }

  async #next(): Promise<IteratorResult<Uint8Array>> {
    if (this.#refusal !== undefined) throw this.#refusal;
    this.#iterator ??= this.#source[Symbol.asyncIterator]();
    let step: IteratorResult<Uint8Array>;
    try {
      step = await this.#iterator.next();
    } catch (error) {
      this.#ended = true;
      throw cutOff(error);
    }
    if (step.done) this.#ended = true;
    else this.bytes += step.value.length;
    return step;
  }

  /** Reads and throws away the rest. Ends the request when that exceeds the bounds of `linger`. */
  async drain(): Promise<void> {
    const clock = this.#clock;
    this.#refusal = undefined;
    if (this.#ended) return;
    if (this.#iterator === undefined) {
      lingerOver(this.#request, refusedStatus, clock);
      return;
    }
    let expired = false;
    const giveUp = () => {
      expired = true;
      endRequest(this.#request);
    };
    const cancel = linger(clock, () => this.bytes, giveUp);
    try {
      while (!this.#ended && !expired) await this.#next();
    } catch {
      // The caller is gone, and nothing is left to read.
    } finally {
      cancel();
    }
  }
}
