// Where in the page somebody is, as its address says behind the `#`: a section, and what is shown of it. So every place can be
// bookmarked, and the browser's buttons work.

import { Cell } from './cell.js';

/** A section, and names that mean something to it. */
export type Route = readonly string[];

function parseRoute(hash: string): Route {
  const parts = hash.replace(/^#\/?/, '').split('/');
  return parts.filter((part) => part !== '').map(decoded);
}

/** What somebody has typed there may be anything. */
function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** The address of a place. Names may have any characters; empty ones are left out. */
export function hrefTo(...route: Route): string {
  return `#/${route
    .filter((name) => name !== '')
    .map(encodeURIComponent)
    .join('/')}`;
}

export const route: Cell<Route> = new Cell<Route>([]);

/** Follows the address of the page. */
export function followAddress(): void {
  const follow = () => {
    route.value = parseRoute(location.hash);
  };
  addEventListener('hashchange', follow);
  follow();
}

export function goTo(...place: Route): void {
  location.hash = hrefTo(...place);
}
