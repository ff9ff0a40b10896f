// Reads an async source so that a signal or `interrupt` can end the wait for the next piece. A source that hangs cannot
// block the reader: its `return` is called but not awaited.

import { nextTurn } from '../clock.js';
import { CairnError } from '../errors.js';

export class Interruptible<Piece = Uint8Array> {
  readonly #iterator: AsyncIterator<Piece>;
  #wake: ((outcome: unknown) => void) | undefined;
  #interrupted: { readonly reason: unknown } | undefined;

  constructor(source: AsyncIterable<Piece>) {
    this.#iterator = source[Symbol.asyncIterator]();
  }

  /** Makes the current and every later `next` fail with this reason. Only the first reason counts. */
  interrupt(reason: unknown): void {
    this.#interrupted ??= { reason };
    this.#wake?.(reason);
  }

  /** Resolves with undefined at the end of the source. */
  next(): Promise<Piece | undefined> {
    if (this.#interrupted !== undefined) return Promise.reject(this.#interrupted.reason);
    return new Promise((resolve, reject) => {
      this.#wake = reject;
      this.#iterator.next().then((result) => resolve(result.done ? undefined : result.value), reject);
    });
  }

  /** Closes the source without waiting for it. Never throws. */
  abandon(): void {
    this.#wake = undefined;
    try {
      this.#iterator.return?.()?.then(undefined, () => {});
    } catch {
      // The source is no longer read, so this failure does not matter.
    }
  }
}

export function throwIfCanceled(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: signal.reason });
}

/** Lets the event loop run other work, then throws `canceled` if the signal has aborted. Long walks await it between steps. */
export async function yieldTurn(signal?: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => nextTurn(resolve));
  throwIfCanceled(signal);
}

/** Waits for work that other callers may share. Throws `canceled` when the signal aborts; the work continues. */
export async function unlessCanceled<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  let cancel = () => {};
  const canceled = new Promise<never>((_, reject) => {
    cancel = () => reject(new CairnError('canceled', 'canceled', { cause: signal.reason }));
    signal.addEventListener('abort', cancel);
    if (signal.aborted) cancel();
  });
  try {
    return await Promise.race([work, canceled]);
  } finally {
    signal.removeEventListener('abort', cancel);
  }
}

/** Yields the source's pieces. Throws `canceled` as soon as the signal aborts, even if the source hangs. */
export async function* interruptible(
  source: AsyncIterable<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const pieces = new Interruptible(source);
  const cancel = () => pieces.interrupt(new CairnError('canceled', 'canceled', { cause: signal?.reason }));
  signal?.addEventListener('abort', cancel);
  if (signal?.aborted) cancel();
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) yield piece;
  } finally {
    signal?.removeEventListener('abort', cancel);
    pieces.abandon();
  }
}
