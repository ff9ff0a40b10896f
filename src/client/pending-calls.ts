// Lets `close()` of a client end the calls that are pending, whatever they wait for: a response, a retry, or the caller's own source.
// Calls that begin later are not affected.

import { CairnError } from '../base/errors.js';

export interface LinkedSignal {
  readonly signal: AbortSignal;
  /** Must be called when the call has settled. */
  release(): void;
}

export function closedError(cause?: unknown): CairnError {
  return new CairnError('canceled', 'the client is closed', { cause });
}

export class PendingCalls {
  /** Not listeners of one AbortSignal, because Node warns when a signal has more than ten. */
  readonly #callbacks = new Set<() => void>();
  #closeCount = 0;

  /** Returns a function that tells whether the client was closed since. */
  begin(): () => boolean {
    const before = this.#closeCount;
    return () => this.#closeCount !== before;
  }

  /** Calls back when the client is closed. Returns a function that cancels this. */
  onClose(callback: () => void): () => void {
    this.#callbacks.add(callback);
    return () => this.#callbacks.delete(callback);
  }

  /** A signal that aborts with the caller's, and when the client is closed. */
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

  /** Runs work with a linked signal. Rejects with `canceled` as soon as the client is closed, even if the work ignores the signal. */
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
