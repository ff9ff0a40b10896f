// A concurrent map with a fixed number of workers.

import { CairnError } from '../errors.js';

/**
 * Returns the results in the order of the items. Stops at the first failure or on abort (`canceled`), after waiting for
 * the work in flight.
 */
export async function concurrently<T, R>(
  items: readonly T[],
  concurrency: number,
  signal: AbortSignal | undefined,
  work: (item: T, index: number) => Promise<R>,
): Promise<R[]> {
  const results = new Array<R>(items.length);
  let next = 0;
  let failed = false;
  async function worker(): Promise<void> {
    while (next < items.length && !failed) {
      const index = next++;
      try {
        if (signal?.aborted) throw new CairnError('canceled', 'the call was canceled', { cause: signal.reason });
        results[index] = await work(items[index]!, index);
      } catch (error) {
        failed = true;
        throw error;
      }
    }
  }
  const workers = Array.from({ length: Math.min(concurrency, items.length) }, worker);
  const outcomes = await Promise.allSettled(workers);
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  return results;
}
