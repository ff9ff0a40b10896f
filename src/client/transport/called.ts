// Wrappers that convert errors of the generated clients to `CairnError`s (`canceled` if the caller's signal aborted).

import { toCairnError } from './error-codes.js';

export async function called<T>(call: Promise<T>, signal?: AbortSignal): Promise<T> {
  try {
    return await call;
  } catch (error) {
    throw toCairnError(error, signal);
  }
}

/** Yields a streaming call's messages, and cancels the call if the consumer stops early, which Connect does not do. */
export async function* streamed<T>(
  start: (options: { readonly signal: AbortSignal }) => AsyncIterable<T>,
  signal?: AbortSignal,
): AsyncGenerator<T> {
  const ended = new AbortController();
  const signals = signal === undefined ? [ended.signal] : [ended.signal, signal];
  try {
    yield* start({ signal: AbortSignal.any(signals) });
  } catch (error) {
    throw toCairnError(error, signal);
  } finally {
    ended.abort();
  }
}
