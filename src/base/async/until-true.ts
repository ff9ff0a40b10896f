// Waits for a condition, with a timeout.

import { type Clock, sleep } from '../clock.js';

/**
 * Resolves with true as soon as the condition holds, or with false after the timeout. The condition is checked
 * immediately and after every change. `onChange` must return a function that unsubscribes.
 */
export async function untilTrue(
  isTrue: () => boolean,
  onChange: (listener: () => void) => () => void,
  clock: Pick<Clock, 'after'>,
  milliseconds: number,
): Promise<boolean> {
  if (isTrue()) return true;
  const found = new AbortController();
  const stop = onChange(() => isTrue() && found.abort());
  await sleep(clock, milliseconds, found.signal);
  stop();
  return found.signal.aborted;
}
