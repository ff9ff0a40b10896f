// Serves the manual below `/docs`, without credentials: pages as plain text, images as PNG.

import { CairnError } from '../../base/errors.js';
import type { Route } from './router.js';

/** Reads a file of the manual by its path below `docs/`, which comes from the request unchecked. Undefined if there is none. */
export type ReadDocument = (path: string) => Promise<Uint8Array | undefined>;

const headers = { 'x-content-type-options': 'nosniff', 'referrer-policy': 'no-referrer', 'cache-control': 'no-store' };

export function documentRoutes(readDocument: ReadDocument): Route[] {
  const GET: Route['methods'][string] = {
    need: 'public',
    async handle(_exchange, ...segments) {
      const path = segments.join('/');
      const body = await readDocument(path);
      if (body === undefined)
        throw new CairnError('not_found', 'the manual has no such page: its index is /docs/README.md');
      const type = path.endsWith('.png') ? 'image/png' : 'text/plain; charset=utf-8';
      return { status: 200, headers: { ...headers, 'content-type': type }, body };
    },
  };
  return ['/docs/{name}', '/docs/{section}/{name}'].map((path) => ({ path, methods: { GET } }));
}
