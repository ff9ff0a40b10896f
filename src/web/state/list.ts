// A hook for long lists, which are loaded page by page on demand.

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import type { CairnError } from '../../client/browser.js';
import { toFailure } from './loaded.js';

const stepCount = 100;

export interface List<T> {
  readonly items: readonly T[];
  readonly isLoading: boolean;
  readonly hasMore: boolean;
  readonly error: CairnError | undefined;
  /** Loads the next page, unless a load is in progress. */
  more(): void;
  /** Reloads from the start. The current items stay visible until the first page arrives. */
  reload(): void;
}

interface State<T> {
  readonly items: readonly T[];
  readonly isLoading: boolean;
  readonly hasMore: boolean;
  readonly error: CairnError | undefined;
}

const nothing = { items: [], isLoading: true, hasMore: false, error: undefined } as const;

/** `open` starts the listing. It is called again whenever one of the keys changes. */
export function useList<T>(open: (signal: AbortSignal) => AsyncIterable<T>, keys: readonly unknown[]): List<T> {
  const [state, setState] = useState<State<T>>(nothing);
  const [revision, setRevision] = useState(0);
  const fetchMore = useRef(() => {});
  const shownKeys = useRef(keys);
  const isSame = shownKeys.current.every((key, index) => Object.is(key, keys[index]));
  useEffect(() => {
    const controller = new AbortController();
    const source = open(controller.signal)[Symbol.asyncIterator]();
    let items: readonly T[] = [];
    let isBusy = false;
    const fetchStep = async () => {
      if (isBusy) return;
      isBusy = true;
      if (items.length > 0) setState((last) => ({ ...last, isLoading: true }));
      const next: State<T> = await takeStep(source, items).catch((error: unknown) => {
        return {
          items,
          isLoading: false,
          hasMore: false,
          error: controller.signal.aborted ? undefined : toFailure(error),
        };
      });
      isBusy = false;
      if (controller.signal.aborted) return;
      items = next.items;
      shownKeys.current = keys;
      setState(next);
    };
    fetchMore.current = () => void fetchStep();
    void fetchStep();
    return () => {
      controller.abort();
      void source.return?.();
    };
  }, [...keys, revision]);
  const more = useCallback(() => fetchMore.current(), []);
  const reload = useCallback(() => setRevision((last) => last + 1), []);
  return { ...(isSame ? state : nothing), more, reload };
}

async function takeStep<T>(source: AsyncIterator<T>, before: readonly T[]): Promise<State<T>> {
  const items = [...before];
  for (let count = 0; count < stepCount; count++) {
    const next = await source.next();
    if (next.done) return { items, isLoading: false, hasMore: false, error: undefined };
    items.push(next.value);
  }
  return { items, isLoading: false, hasMore: true, error: undefined };
}
