// Calls of the generated clients, as ours make them: they fail with a `CairnError`, which is `canceled` if the caller's signal has ended them.

import { toCairnError } from './error-codes.js';

export async function called<T>(answer: Promise<T>, signal?: AbortSignal): Promise<T> {
  try {
    return await answer;
  } catch (error) {
    throw toCairnError(error, signal);
  }
}

/** The messages of an answer. Connect does not end a call whose caller takes no more of them; this does. */
export async function* streamed<T>(
  ask: (options: { readonly signal: AbortSignal }) => AsyncIterable<T>,
  signal?: AbortSignal,
): AsyncGenerator<T> {
  const ended = new AbortController();
  const signals = signal === undefined ? [ended.signal] : [ended.signal, signal];
  try {
    yield* ask({ signal: AbortSignal.any(signals) });
  } catch (error) {
    throw toCairnError(error, signal);
  } finally {
    ended.abort();
  }
}
