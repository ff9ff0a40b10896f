// A hook that pages through rows that are already in memory.

import { type List, useList } from './list.js';

/** `select` is called again whenever one of the keys changes. */
export function useRows<T>(select: () => readonly T[], keys: readonly unknown[]): List<T> {
  return useList(async function* () {
    yield* select();
  }, keys);
}
