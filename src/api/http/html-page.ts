// The frame of the server's script-free pages: directory indexes, and the errors of signed links.

import { passivePage } from './passive-page.js';
import type { ResponseHeaders } from './response.js';

export const pageHeaders: ResponseHeaders = {
  'content-type': 'text/html; charset=utf-8',
  'x-content-type-options': 'nosniff',
  ...passivePage,
};

const style = `
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: anywhere }
h1 { font-size: 1.25rem }
table { width: 100%; border-collapse: collapse }
th, td { padding: .35rem .5rem; border-bottom: 1px solid #8884; text-align: left }
th + th, td + td { width: 1%; text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums }
`;

/** Everything up to and including the heading. `title` is plain text. */
export function pageStart(title: string): string {
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)}</title><style>${style}</style></head>
<body><main><h1>${escapeHtml(title)}</h1>
`;
}

export const pageEnd = '</main></body></html>\n';

export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}
