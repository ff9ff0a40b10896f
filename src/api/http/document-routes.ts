// Serves the manual below `/docs`, without credentials: pages as plain text, images as PNG. The URLs of pages that earlier releases
// served redirect to their successors. Locations are relative, because a proxy may add a path prefix.

import { CairnError } from '../../base/errors.js';
import type { Route } from './router.js';

/** Reads a file of the manual by its path below `docs/`, which comes from the request unchecked. Undefined if there is none. */
export type ReadDocument = (path: string) => Promise<Uint8Array | undefined>;

const renamedPages: ReadonlyMap<string, string> = new Map([
  ['ACCOUNTS.md', 'operating/accounts.md'],
  ['ARCHITECTURE.md', 'internals/architecture.md'],
  ['BROWSER.md', 'guides/browser.md'],
  ['BUCKET.md', 'operating/bucket.md'],
  ['BUILD-TOOLS.md', 'guides/build-tools.md'],
  ['COMMANDS.md', 'reference/commands.md'],
  ['DECISIONS.md', 'internals/architecture.md'],
  ['FAILURES.md', 'concepts/guarantees.md'],
  ['FORMATS.md', 'reference/formats.md'],
  ['HEALTH.md', 'operating/monitoring.md'],
  ['HTTP.md', 'reference/http.md'],
  ['LIBRARY.md', 'guides/typescript.md'],
  ['LMOF.md', 'reference/lmof.md'],
  ['METADATA.md', 'operating/metadata.md'],
  ['OPERATING.md', 'operating/deploy.md'],
  ['PACKAGES.md', 'internals/packages.md'],
  ['PAGE.md', 'guides/web-ui.md'],
  ['TESTING.md', 'internals/testing.md'],
]);

const headers = { 'x-content-type-options': 'nosniff', 'referrer-policy': 'no-referrer', 'cache-control': 'no-store' };

export function documentRoutes(readDocument: ReadDocument): Route[] {
  const GET: Route['methods'][string] = {
    need: 'public',
    async handle(_exchange, ...segments) {
      const path = segments.join('/');
      const body = await readDocument(path);
      if (body !== undefined) {
        const type = path.endsWith('.png') ? 'image/png' : 'text/plain; charset=utf-8';
        return { status: 200, headers: { ...headers, 'content-type': type }, body };
      }
      const successor = renamedPages.get(path);
      if (successor === undefined)
        throw new CairnError('not_found', 'the manual has no such page: its index is /docs/README.md');
      return { status: 308, headers: { ...headers, location: `./${successor}` } };
    },
  };
  return ['/docs/{name}', '/docs/{section}/{name}'].map((path) => ({ path, methods: { GET } }));
}
