// Merges two async iterators.

/**
 * Yields items in order of arrival until `main` ends or either fails. Each source is read again only after its last
 * item is consumed.
 */
export async function* mergeStreams<T, U>(main: AsyncIterator<T>, other: AsyncIterator<U>): AsyncGenerator<T | U> {
  type Source = AsyncIterator<T | U>;
  /** At most one entry per source. */
  const ready: { readonly from: Source; readonly step: Promise<IteratorResult<T | U>> }[] = [];
  let wake: PromiseWithResolvers<void> | undefined;
  const readNext = (from: Source) => {
    const step = from.next();
    const isReady = () => {
      ready.push({ from, step });
      wake?.resolve();
    };
    step.then(isReady, isReady);
  };
  readNext(main);
  readNext(other);
  for (;;) {
    const first = ready.shift();
    if (first === undefined) {
      wake = Promise.withResolvers<void>();
      await wake.promise;
      continue;
    }
    const { done, value } = await first.step;
    if (!done) {
      yield value;
      readNext(first.from);
    } else if (first.from === main) return;
  }
}
