// Hash-based routing. The URL fragment identifies the view, so bookmarks and the back button work.

import { Cell } from './cell.js';

/** A view name followed by its arguments. */
export type Route = readonly string[];

function parseRoute(hash: string): Route {
  const parts = hash.replace(/^#\/?/, '').split('/');
  return parts.filter((part) => part !== '').map(decoded);
}

/** A hand-edited URL may contain invalid escapes. */
function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Returns the URL of a route. Segments are percent-encoded, and empty ones are dropped. */
export function hrefTo(...route: Route): string {
  return `#/${route
    .filter((name) => name !== '')
    .map(encodeURIComponent)
    .join('/')}`;
}

export const route: Cell<Route> = new Cell<Route>([]);

/** Keeps `route` in sync with the URL. */
export function followUrl(): void {
  const follow = () => {
    route.value = parseRoute(location.hash);
  };
  addEventListener('hashchange', follow);
  follow();
}

export function goTo(...target: Route): void {
  location.hash = hrefTo(...target);
}
