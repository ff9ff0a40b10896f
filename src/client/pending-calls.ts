// Lets a client's `close()` cancel its pending calls, whether they wait for a response, a retry or the caller's source.
// Later calls are not affected.

import { CairnError } from '../base/errors.js';

export interface LinkedSignal {
  readonly signal: AbortSignal;
  /** Must be called when the call has settled. */
  release(): void;
}

const closedMessage = 'the client is closed';

export function isClosedError(error: unknown): boolean {
  return error instanceof CairnError && error.message === closedMessage;
}

export function closedError(cause?: unknown): CairnError {
  return new CairnError('canceled', closedMessage, { cause });
}

export class PendingCalls {
  readonly #callbacks = new Set<() => void>();
  #closeCount = 0;

  /** Returns a function that reports whether the client has been closed since this call. */
  begin(): () => boolean {
    const before = this.#closeCount;
    return () => this.#closeCount !== before;
  }

  /** Registers a callback for `close`. Returns a function that unregisters it. */
  onClose(callback: () => void): () => void {
    this.#callbacks.add(callback);
    return () => this.#callbacks.delete(callback);
  }

  /** Returns a signal that aborts when the caller's signal does or the client is closed. */
  link(signal: AbortSignal | undefined): LinkedSignal {
    const linked = new AbortController();
    const forward = () => linked.abort(signal?.reason);
    const stopListening = this.onClose(() => linked.abort(closedError()));
    signal?.addEventListener('abort', forward);
    if (signal?.aborted) forward();
    return {
      signal: linked.signal,
      release() {
        stopListening();
        signal?.removeEventListener('abort', forward);
      },
    };
  }

  /** Runs `work` with a linked signal. Rejects with `canceled` on close, even if `work` ignores the signal. */
  run<T>(signal: AbortSignal | undefined, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const stopListening = this.onClose(() => reject(closedError()));
      const linked = this.link(signal);
      void work(linked.signal)
        .finally(() => {
          stopListening();
          linked.release();
        })
        .then(resolve, reject);
    });
  }

  close(): void {
    this.#closeCount++;
    const callbacks = [...this.#callbacks];
    this.#callbacks.clear();
    for (const callback of callbacks) callback();
  }
}
