// Loads a folder's entries, and sorts and searches them. The server lists names in byte order only, so the browser
// loads the whole folder, up to a limit. A search in subfolders, or in a larger folder, lists again and keeps the matches.

import { useEffect, useMemo, useRef } from 'preact/hooks';
import { useCell } from '../state/cell.js';
import { type List, useList } from '../state/list.js';
import { language } from '../state/preferences.js';
import type { Entry, Folder } from './folder.js';
import { matcherOf, type Order, sortByColumn, sortByName } from './sort-entries.js';

/** Firefox cannot lay out a table that is twice as tall. */
const entriesCountMax = 200_000;

export interface EntriesOptions {
  readonly query: string;
  readonly isRecursive: boolean;
  readonly order: Order;
  /** A change reloads the entries in place. */
  readonly revision: number;
}

/** `hasMore` means that the limit was reached. */
export function useEntries(folder: Folder, { query, isRecursive, order, revision }: EntriesOptions): List<Entry> {
  const children = useList(() => folder.children(), [folder], entriesCountMax);
  const isScan = query !== '' && (isRecursive || children.hasMore);
  const scanned = useList(
    async function* (signal) {
      if (!isScan) return;
      const matches = matcherOf(query);
      for await (const entry of isRecursive ? folder.descendants() : folder.children()) {
        if (signal.aborted) return;
        if (matches(entry)) yield entry;
      }
    },
    [folder, isScan && query, isRecursive],
    entriesCountMax,
  );
  const firstRevision = useRef(revision);
  useEffect(() => {
    if (revision === firstRevision.current) return;
    children.reload();
    scanned.reload();
  }, [revision]);
  const list = isScan ? scanned : children;
  const tag = useCell(language);
  const byName = useMemo(() => sortByName(list.items, tag), [list.items, tag]);
  const sorted = useMemo(() => sortByColumn(byName, order), [byName, order]);
  const items = useMemo(() => (query === '' ? sorted : sorted.filter(matcherOf(query))), [sorted, query]);
  return { ...list, items };
}
