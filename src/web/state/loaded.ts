// A hook that loads a value from the server, once or by polling while the tab is visible.

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../client/browser.js';
import { endSession } from './session.js';

export interface Loaded<T> {
  /** The latest result. Cleared when the keys change. */
  readonly value: T | undefined;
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

/** Reloads when one of the keys changes. With `everyMilliseconds`, also polls, waiting that long after each result. */
export function useLoaded<T>(
  load: (signal: AbortSignal) => Promise<T>,
  keys: readonly unknown[],
  everyMilliseconds?: number,
): Loaded<T> {
  const [state, setState] = useState<State<T>>({});
  const [revision, setRevision] = useState(0);
  const lastKeys = useRef(keys);
  const isSame = lastKeys.current.every((key, index) => Object.is(key, keys[index]));
  useEffect(() => {
    lastKeys.current = keys;
    if (!isSame) setState({});
    const controller = new AbortController();
    const { signal } = controller;
    const once = async () => {
      try {
        const value = await load(signal);
        if (!signal.aborted) setState({ value });
      } catch (error) {
        if (!signal.aborted)
          setState(({ value }) => ({ ...(value !== undefined && { value }), error: toFailure(error) }));
      }
    };
    const poll = async () => {
      await once();
      while (everyMilliseconds !== undefined && !signal.aborted) {
        await sleep(systemClock, everyMilliseconds, signal);
        if (!signal.aborted && !document.hidden) await once();
      }
    };
    void poll();
    return () => controller.abort();
  }, [...keys, revision]);
  const reload = useCallback(() => setRevision((last) => last + 1), []);
  const { value, error }: State<T> = isSame ? state : {};
  return { value, error, reload };
}
