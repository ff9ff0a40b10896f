// The start page of a server without the web UI. It is public, so it shows nothing that depends on the caller or on
// stored data. Links are relative, because a proxy may add a path prefix.

import { createHash } from 'node:crypto';
import { documentRoutes, type ReadDocument } from './document-routes.js';
import type { Route } from './router.js';

export interface StartPageDeps {
  readonly version: string;
  readonly readDocument: ReadDocument;
}

const style = `
:root { color-scheme: light dark; --text: #24292f; --quiet: #57606a; --line: #d0d7de; --link: #0a5bb5; --back: #fff }
@media (prefers-color-scheme: dark) {
  :root { --text: #e6edf3; --quiet: #9aa4af; --line: #343b44; --link: #7ab7ff; --back: #14181d }
}
body { margin: 0; background: var(--back); color: var(--text); font: 1rem/1.5 system-ui, sans-serif }
main { max-width: 38rem; margin: 0 auto; padding: 12vh 1.5rem 3rem }
h1 { margin: 0; font-size: 2rem; line-height: 1.2 }
h1 small, dd { color: var(--quiet) }
h1 small { margin-left: .25rem; font-size: 1rem; font-weight: normal }
dl { margin: 2rem 0 0; border-top: 1px solid var(--line) }
dt { padding-top: .75rem }
dd { margin: 0; padding-bottom: .75rem; border-bottom: 1px solid var(--line) }
a { color: var(--link); font-weight: 600; text-underline-offset: .2em }
`;

const policy = [
  "default-src 'none'",
  `style-src 'sha256-${createHash('sha256').update(style).digest('base64')}'`,
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ');

const links = [
  { path: 'healthz', name: 'Health', says: 'whether the server accepts reads and writes' },
  { path: 'api/v1/openapi.json', name: 'API description', says: 'the file API in OpenAPI format' },
  { path: 'docs/README.md', name: 'Manual', says: 'the index of all pages' },
  { path: 'docs/start.md', name: 'Getting started', says: 'store a first blob, directory and file' },
  { path: 'docs/guides/http.md', name: 'HTTP', says: 'for curl and programs' },
  { path: 'docs/operating/deploy.md', name: 'Operating', says: 'how to run a server' },
] as const;

function pageOf(version: string): string {
  const items = links.map(({ path, name, says }) => `<dt><a href="${path}">${name}</a></dt>\n<dd>${says}</dd>`);
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Cairn</title>
<style>${style}</style>
<main>
<h1>Cairn <small>${version}</small></h1>
<p>This is a content-addressable blob store. It also stores directory trees and named, versioned files.</p>
<dl>
${items.join('\n')}
</dl>
</main>
</html>
`;
}

export function startPageRoutes({ version, readDocument }: StartPageDeps): Route[] {
  const headers = {
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'no-referrer',
    'content-security-policy': policy,
  };
  return [homePageRoute(Buffer.from(pageOf(version)), headers), ...documentRoutes(readDocument)];
}

/** Serves an HTML page at `/`, to any caller. It is never cached, since it changes with each version. */
export function homePageRoute(body: Uint8Array, securityHeaders: Readonly<Record<string, string>>): Route {
  const headers = { ...securityHeaders, 'content-type': 'text/html; charset=utf-8', 'cache-control': 'no-store' };
  // Programs do not ask for HTML, and get `not_found`.
  const accept = 'text/html';
  return { path: '/', accept, methods: { GET: { need: 'public', handle: () => ({ status: 200, headers, body }) } } };
}
