// The HTML index of a tree's directory or of a folder. It is streamed and never truncated, because a mirroring program
// would take a missing entry for a deleted one. Links are relative, so they work below a signed link or a proxy's prefix.

import { formatTime } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import { formatBytes } from '../../base/quantities.js';
import type { Exchange } from './exchange.js';
import { generatedResponse } from './generated-response.js';
import { passivePage } from './passive-page.js';
import type { HttpResponse, ResponseHeaders } from './response.js';

export interface IndexEntry {
  /** One path segment. */
  readonly name: string;
  /** An entry of the kind `other` gets no link. */
  readonly kind: 'file' | 'directory' | 'other';
  readonly size?: number | undefined;
  /** In Unix milliseconds. */
  readonly modifiedAt?: number | undefined;
  /** Set for a symbolic link. */
  readonly target?: string | undefined;
}

/** `path` is empty for the root, and otherwise ends in a slash. `entries` may be called twice. */
export function htmlIndex(
  exchange: Exchange,
  headers: ResponseHeaders,
  path: string,
  entries: () => AsyncIterable<IndexEntry>,
): Promise<HttpResponse> {
  const own = { 'content-type': 'text/html; charset=utf-8', 'x-content-type-options': 'nosniff', ...passivePage };
  return generatedResponse(exchange, { ...headers, ...own }, { pieces: () => page(path, entries()) });
}

const style = `
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: anywhere }
h1 { font-size: 1.25rem }
table { width: 100%; border-collapse: collapse }
th, td { padding: .35rem .5rem; border-bottom: 1px solid #8884; text-align: left }
th + th, td + td { width: 1%; text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums }
`;

async function* page(path: string, entries: AsyncIterable<IndexEntry>): AsyncGenerator<Uint8Array> {
  const title = `Index of /${escapeHtml(path)}`;
  let text = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title><style>${style}</style></head>
<body><main><h1>${title}</h1>
<table><thead><tr><th>Name<th>Size<th>Modified</thead><tbody>
${path === '' ? '' : '<tr><td><a href="../" aria-label="Parent directory">../</a><td><td>\n'}`;
  for await (const entry of entries) {
    text += rowOf(entry);
    if (text.length < limits.archivePieceBytes) continue;
    yield Buffer.from(text);
    text = '';
  }
  yield Buffer.from(`${text}</tbody></table></main></body></html>\n`);
}

function rowOf({ name, kind, size, modifiedAt, target }: IndexEntry): string {
  const slash = kind === 'directory' ? '/' : '';
  const label = escapeHtml(name) + slash;
  // A client would resolve these three names to another directory.
  const hasUrl = kind !== 'other' && !['', '.', '..'].includes(name);
  const link = hasUrl ? `<a href="${encodeURIComponent(name)}${slash}">${label}</a>` : label;
  const cells = [
    target === undefined ? link : `${link} → ${escapeHtml(target)}`,
    size === undefined ? '' : formatBytes(size),
    modifiedAt === undefined ? '' : formatTime(modifiedAt),
  ];
  return `<tr><td>${cells.join('<td>')}\n`;
}

function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}
