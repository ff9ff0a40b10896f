// A hook for long lists, which are loaded step by step on demand.

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { systemClock } from '../../base/clock.js';
import type { CairnError } from '../../client/browser.js';
import { toFailure } from './loaded.js';

export interface List<T> extends State<T> {
  /** Loads the next step, unless a load is in progress. */
  more(): void;
  /** Reloads from the start. The current items stay visible until the first step is complete. */
  reload(): void;
}

interface State<T> {
  readonly items: readonly T[];
  readonly isLoading: boolean;
  readonly hasMore: boolean;
  readonly error: CairnError | undefined;
}

const nothing = { items: [], isLoading: true, hasMore: false, error: undefined } as const;

/** How long new items wait to be shown while a step loads. Each update may sort all items, so long lists wait longer. */
const updateMilliseconds = (count: number) => 250 + count / 20;

/** `open` starts the listing. It is called again whenever one of the keys changes. */
export function useList<T>(
  open: (signal: AbortSignal) => AsyncIterable<T>,
  keys: readonly unknown[],
  stepCount = 100,
): List<T> {
  const [state, setState] = useState<State<T>>(nothing);
  const [revision, setRevision] = useState(0);
  const fetchMore = useRef(() => {});
  const shownKeys = useRef(keys);
  const isSame = shownKeys.current.every((key, index) => Object.is(key, keys[index]));
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    const source = open(signal)[Symbol.asyncIterator]();
    const isReload = isSame && state.items.length > 0;
    const items: T[] = [];
    let isBusy = false;
    let cancelUpdate: (() => void) | undefined;
    const show = (status: Partial<State<T>>) => {
      cancelUpdate?.();
      cancelUpdate = undefined;
      if (signal.aborted) return;
      shownKeys.current = keys;
      setState({ ...nothing, items: [...items], ...status });
    };
    const fetchStep = async () => {
      if (isBusy) return;
      isBusy = true;
      const loading = { hasMore: items.length > 0 };
      if (loading.hasMore) show(loading);
      try {
        for (let count = 0; count < stepCount; count++) {
          const next = await source.next();
          if (next.done) return show({ isLoading: false });
          items.push(next.value);
          if (!isReload) cancelUpdate ??= systemClock.after(updateMilliseconds(items.length), () => show(loading));
        }
        show({ isLoading: false, hasMore: true });
      } catch (error) {
        if (!signal.aborted) show({ isLoading: false, error: toFailure(error) });
      } finally {
        isBusy = false;
      }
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
