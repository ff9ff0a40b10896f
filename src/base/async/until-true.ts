// Waits for something that others bring about.

import { type Clock, sleep } from '../clock.js';

/**
 * Resolves with true as soon as the condition holds, or with false after the given time. The condition is looked at now and after
 * every change; `onChange` returns a function that stops its calls.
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
