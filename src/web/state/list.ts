// A list that may be long: it is fetched as far as somebody looks.

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import type { CairnError } from '../../client/browser.js';
import { toFailure } from './loaded.js';

/** How many entries are shown at first, and with each step. */
const stepCount = 100;

export interface List<T> {
  readonly items: readonly T[];
  readonly isLoading: boolean;
  /** Whether there are more entries. */
  readonly goesOn: boolean;
  readonly error: CairnError | undefined;
  /** Fetches the next entries, unless that is under way. */
  more(): void;
  /** Begins anew. What is shown stays until there is something else. */
  reload(): void;
}

interface State<T> {
  readonly items: readonly T[];
  readonly isLoading: boolean;
  readonly goesOn: boolean;
  readonly error: CairnError | undefined;
}

const nothing = { items: [], isLoading: true, goesOn: false, error: undefined } as const;

/** `open` begins the list. It is opened anew when one of the keys changes. */
export function useList<T>(open: (signal: AbortSignal) => AsyncIterable<T>, keys: readonly unknown[]): List<T> {
  const [state, setState] = useState<State<T>>(nothing);
  const [turn, setTurn] = useState(0);
  const fetchMore = useRef(() => {});
  const shownKeys = useRef(keys);
  const isSame = shownKeys.current.every((key, index) => Object.is(key, keys[index]));
  useEffect(() => {
    const left = new AbortController();
    const source = open(left.signal)[Symbol.asyncIterator]();
    let items: readonly T[] = [];
    let isBusy = false;
    const fetchStep = async () => {
      if (isBusy) return;
      isBusy = true;
      if (items.length > 0) setState((last) => ({ ...last, isLoading: true }));
      const next: State<T> = await takeStep(source, items).catch((error: unknown) => {
        return { items, isLoading: false, goesOn: false, error: left.signal.aborted ? undefined : toFailure(error) };
      });
      isBusy = false;
      if (left.signal.aborted) return;
      items = next.items;
      shownKeys.current = keys;
      setState(next);
    };
    fetchMore.current = () => void fetchStep();
    void fetchStep();
    return () => {
      left.abort();
      void source.return?.();
    };
  }, [...keys, turn]);
  const more = useCallback(() => fetchMore.current(), []);
  const reload = useCallback(() => setTurn((last) => last + 1), []);
  return { ...(isSame ? state : nothing), more, reload };
}

async function takeStep<T>(source: AsyncIterator<T>, before: readonly T[]): Promise<State<T>> {
  const items = [...before];
  for (let count = 0; count < stepCount; count++) {
    const next = await source.next();
    if (next.done) return { items, isLoading: false, goesOn: false, error: undefined };
    items.push(next.value);
  }
  return { items, isLoading: false, goesOn: true, error: undefined };
}
