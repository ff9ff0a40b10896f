// The sections of the web UI, in sidebar order.

import type { Route } from './route.js';
import type { Session } from './session.js';

const sections = ['overview', 'files', 'trees', 'cache', 'blobs', 'store', 'cluster', 'accounts'] as const;
export type Section = (typeof sections)[number];

const ofWholeStore: readonly string[] = ['overview', 'blobs', 'cluster'] satisfies Section[];

/** The sections that the session may see. */
export function sectionsFor({ may, namespaces }: Session): readonly Section[] {
  if (may('read')) return sections;
  if (!namespaces.some((namespace) => may('read', namespace))) return ['accounts'];
  return sections.filter((name) => !ofWholeStore.includes(name));
}

/** Replaces the empty route, and one that needs a role which the session lacks, with the session's first section. */
export function routeFor(session: Session, route: Route): Route {
  const [name] = route;
  const isShown = name !== undefined && (session.may('read') || !ofWholeStore.includes(name));
  return isShown ? route : sectionsFor(session).slice(0, 1);
}
