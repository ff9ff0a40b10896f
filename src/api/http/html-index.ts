// The HTML index of a tree's directory or of a folder. It is streamed and never truncated, because a mirroring program
// would take a missing entry for a deleted one. Links are relative, so they work below a signed link or a proxy's prefix.

import { formatTime } from '../../base/clock.js';
import { fileLimits } from '../../base/limits/file.js';
import { formatBytes } from '../../base/text/quantities.js';
import type { Exchange } from './exchange.js';
import { generatedResponse } from './generated-response.js';
import { escapeHtml, pageEnd, pageHeaders, pageStart } from './html-page.js';
import type { HttpResponse, ResponseHeaders } from './response.js';

/** An HTML index is sorted in memory up to this many entries, and characters in their paths. */
export const sortedIndexCountMax = 5000;
const sortedIndexCharactersMax = 500_000;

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

export interface IndexedDirectory {
  /** What the title calls the root, such as a tree's name. */
  readonly rootName: string;
  /** Empty for the root, and otherwise ends in a slash. */
  readonly path: string;
  /** Relative to the page. */
  readonly archiveUrl: string;
  /** May be called twice. */
  entries(): AsyncIterable<IndexEntry>;
}

export function htmlIndex(
  exchange: Pick<Exchange, 'supportsChunked'>,
  headers: ResponseHeaders,
  directory: IndexedDirectory,
): Promise<HttpResponse> {
  return generatedResponse(exchange, { ...headers, ...pageHeaders }, { pieces: () => page(directory) });
}

async function* page({ rootName, path, archiveUrl, entries }: IndexedDirectory): AsyncGenerator<Uint8Array> {
  // The archive must not pass for an entry. rclone skips links that leave the directory; fsspec only finds `href="`.
  let text = `${pageStart(`${rootName}/${path}`)}<p><a rel="nofollow" href = "${escapeHtml(archiveUrl)}">Download all (.tar)</a></p>
<table><thead><tr><th>Name<th>Size<th>Modified</thead><tbody>
${path === '' ? '' : '<tr><td><a href="../" aria-label="Parent directory">../</a><td><td>\n'}`;
  for await (const entry of sortedIfSmall(path, entries())) {
    text += rowOf(entry);
    if (text.length < fileLimits.archivePieceBytes) continue;
    yield Buffer.from(text);
    text = '';
  }
  yield Buffer.from(`${text}</tbody></table>${pageEnd}`);
}

/** Directories come first, and numbers sort by value. Entries that are too many to buffer keep their order. */
async function* sortedIfSmall(path: string, entries: AsyncIterable<IndexEntry>): AsyncGenerator<IndexEntry> {
  const buffered: IndexEntry[] = [];
  let count = 0;
  let characters = 0;
  for await (const entry of entries) {
    buffered.push(entry);
    count += 1;
    // A name is a slice that keeps its whole path in memory.
    characters += path.length + entry.name.length + (entry.target?.length ?? 0);
    if (count > sortedIndexCountMax || characters > sortedIndexCharactersMax) yield* buffered.splice(0);
  }
  const { compare } = new Intl.Collator('en', { numeric: true });
  const rank = ({ kind }: IndexEntry) => (kind === 'directory' ? 0 : 1);
  yield* buffered.sort((a, b) => rank(a) - rank(b) || compare(a.name, b.name));
}

function rowOf({ name, kind, size, modifiedAt, target }: IndexEntry): string {
  const slash = kind === 'directory' ? '/' : '';
  const label = escapeHtml(name) + slash;
  // A client would resolve these three names to another directory.
  const hasUrl = kind !== 'other' && !['', '.', '..'].includes(name);
  // Readers of partitioned data look for `key=value` in the URL.
  const link = hasUrl ? `<a href="${encodeURIComponent(name).replaceAll('%3D', '=')}${slash}">${label}</a>` : label;
  const cells = [
    target === undefined ? link : `${link} → ${escapeHtml(target)}`,
    size === undefined ? '' : formatBytes(size),
    modifiedAt === undefined ? '' : formatTime(modifiedAt),
  ];
  return `<tr><td>${cells.join('<td>')}\n`;
}
