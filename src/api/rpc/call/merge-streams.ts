// Two streams as one.

import { type Deferred, deferred } from '../../../base/async/deferred.js';

/** The items of both, as they come, until `main` ends or one of the two fails. Neither is asked for more than is taken. */
export async function* besides<T, U>(main: AsyncIterator<T>, other: AsyncIterator<U>): AsyncGenerator<T | U> {
  type Source = AsyncIterator<T | U>;
  /** At most one of each. */
  const ready: { readonly from: Source; readonly step: Promise<IteratorResult<T | U>> }[] = [];
  let wake: Deferred<void> | undefined;
  const ask = (from: Source) => {
    const step = from.next();
    const isReady = () => {
      ready.push({ from, step });
      wake?.resolve();
    };
    step.then(isReady, isReady);
  };
  ask(main);
  ask(other);
  for (;;) {
    const first = ready.shift();
    if (first === undefined) {
      wake = deferred();
      await wake.promise;
      continue;
    }
    const { done, value } = await first.step;
    if (!done) {
      yield value;
      ask(first.from);
    } else if (first.from === main) return;
  }
}
