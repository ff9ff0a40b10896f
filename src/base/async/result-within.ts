// A bounded wait for a result that the caller can do without.

import type { Clock } from '../clock.js';

/** Resolves to undefined if the work takes longer. The work is not canceled. */
export function resultWithin<T>(
  clock: Pick<Clock, 'after'>,
  milliseconds: number,
  work: Promise<T>,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(milliseconds, () => resolve(undefined), true);
    work.finally(cancel).then(resolve, reject);
  });
}
