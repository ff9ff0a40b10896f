// Keeps the scroll position in the history entry. The browser restores it too early for a view that must load first.

import { useLayoutEffect, useMemo } from 'preact/hooks';

export interface SavedScroll {
  readonly scrollY: number;
  /** The `href` of the link that was clicked last. */
  readonly opened: string | undefined;
}

/** Returns the position at which the user left the current entry, or undefined for a new entry. */
export function useSavedScroll(): SavedScroll | undefined {
  const { hash } = location;
  useLayoutEffect(() => {
    const controller = new AbortController();
    const save = ({ type, target }: Event) => {
      if (location.hash !== hash) return;
      const link = type === 'click' ? (target as Element).closest('a') : null;
      const opened = link?.getAttribute('href') ?? history.state?.opened;
      history.replaceState({ ...history.state, scrollY, opened }, '');
    };
    // Browsers limit the rate of `replaceState`, which rules out `scroll`. Some lack `scrollend`.
    for (const name of ['click', 'scrollend']) addEventListener(name, save, { signal: controller.signal });
    return () => controller.abort();
  }, [hash]);
  return useMemo(() => (history.state?.scrollY === undefined ? undefined : history.state), [hash]);
}
