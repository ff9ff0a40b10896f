// Walks a large collection without blocking the event loop.

import { nextTurn } from '../clock.js';
import { storeLimits } from '../limits/store.js';

/** The collection may change between turns. A `Map` or `Set` then yields what was added, and skips what was removed. */
export async function forEachInTurns<T>(items: Iterable<T>, visit: (item: T) => void): Promise<void> {
  let count = 0;
  for (const item of items) {
    visit(item);
    if (++count % storeLimits.indexStepRowsMax === 0) await new Promise<void>(nextTurn);
  }
}
