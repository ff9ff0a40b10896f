// Failover with hedging: tries the alternatives in order, and starts the next when the previous one fails or is slow.

import { errorCode } from '../../../base/errors.js';

export interface FirstToSucceedOptions {
  /** Schedules the callback that starts the next alternative early. Returns a function that cancels it. */
  readonly hedge?: ((callback: () => void) => () => void) | undefined;
}

/**
 * If all alternatives fail, rejects with the first failure, but with `not_found` only if all of them report it.
 * `attempts` must not be empty.
 */
export function firstToSucceed<T>(
  attempts: readonly (() => Promise<T>)[],
  { hedge = () => () => {} }: FirstToSucceedOptions = {},
): Promise<T> {
  return new Promise((resolve, reject) => {
    const failures: unknown[] = [];
    let next = 0;
    let isOver = false;
    let cancel = () => {};
    const begin = () => {
      cancel();
      const attempt = attempts[next++];
      if (attempt === undefined || isOver) return;
      if (next < attempts.length) cancel = hedge(begin);
      attempt().then(
        (result) => {
          isOver = true;
          cancel();
          resolve(result);
        },
        (error) => {
          failures.push(error);
          if (failures.length === attempts.length)
            reject(failures.find((each) => errorCode(each) !== 'not_found') ?? error);
          else if (failures.length === next) begin();
        },
      );
    };
    begin();
  });
}
