// Keeps the scroll position in the history entry. The browser restores it too early for a view that must load first.

import { useLayoutEffect, useMemo } from 'preact/hooks';

/** Returns the position at which the user left the current entry, or undefined for a new entry. */
export function useSavedScroll(): number | undefined {
  const { hash } = location;
  useLayoutEffect(() => {
    const controller = new AbortController();
    const save = () => {
      if (location.hash === hash) history.replaceState({ scrollY }, '');
    };
    // Browsers limit the rate of `replaceState`, which rules out `scroll`. Some lack `scrollend`.
    for (const name of ['click', 'scrollend']) addEventListener(name, save, { signal: controller.signal });
    return () => controller.abort();
  }, [hash]);
  return useMemo(() => history.state?.scrollY, [hash]);
}
