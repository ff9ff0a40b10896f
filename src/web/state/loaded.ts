// What a component asks the server for: once, or again and again while somebody looks.

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../client/browser.js';
import { endSession } from './session.js';

export interface Loaded<T> {
  /** The last answer. With other keys it is forgotten. */
  readonly value: T | undefined;
  /** Why the last attempt has failed. */
  readonly error: CairnError | undefined;
  reload(): void;
}

export function toFailure(error: unknown): CairnError {
  if (!(error instanceof CairnError)) return new CairnError('internal', String(error), { cause: error });
  if (error.code === 'unauthenticated') endSession();
  return error;
}

interface State<T> {
  readonly value?: T;
  readonly error?: CairnError;
}

/** Loads anew when one of the keys changes, and with `everyMilliseconds` so long after each answer. */
export function useLoaded<T>(
  load: (signal: AbortSignal) => Promise<T>,
  keys: readonly unknown[],
  everyMilliseconds?: number,
): Loaded<T> {
  const [state, setState] = useState<State<T>>({});
  const [turn, setTurn] = useState(0);
  const lastKeys = useRef(keys);
  const isSame = lastKeys.current.every((key, index) => Object.is(key, keys[index]));
  useEffect(() => {
    lastKeys.current = keys;
    if (!isSame) setState({});
    const left = new AbortController();
    const { signal } = left;
    const once = async () => {
      try {
        const value = await load(signal);
        if (!signal.aborted) setState({ value });
      } catch (error) {
        if (!signal.aborted)
          setState(({ value }) => ({ ...(value !== undefined && { value }), error: toFailure(error) }));
      }
    };
    const goOn = async () => {
      await once();
      while (everyMilliseconds !== undefined && !signal.aborted) {
        await sleep(systemClock, everyMilliseconds, signal);
        if (!signal.aborted && !document.hidden) await once();
      }
    };
    void goOn();
    return () => left.abort();
  }, [...keys, turn]);
  const reload = useCallback(() => setTurn((last) => last + 1), []);
  const { value, error }: State<T> = isSame ? state : {};
  return { value, error, reload };
}
