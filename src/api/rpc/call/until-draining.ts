// Ends an open-ended stream when the server drains, so that it does not delay the shutdown.

import type { ServingState } from '../../common/serving-state.js';
import { firstAborted } from './until-aborted.js';

export async function* untilDraining<T>(
  serving: ServingState,
  signal: AbortSignal,
  stream: (ends: AbortSignal) => AsyncIterable<T>,
): AsyncGenerator<T> {
  const draining = new AbortController();
  const over = new AbortController();
  void (async () => {
    while (serving.status !== 'draining' && !over.signal.aborted) await firstAborted([over.signal, serving.changed]);
    draining.abort();
  })();
  try {
    yield* stream(AbortSignal.any([signal, draining.signal]));
  } catch (error) {
    if (serving.status !== 'draining' || signal.aborted) throw error;
  } finally {
    over.abort();
  }
}
