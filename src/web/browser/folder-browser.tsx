// The browser that files and trees share: search, sorting, selection, and a table or a grid of thumbnails.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { Failure } from '../components/failure.js';
import { SearchField } from '../components/search-field.js';
import { ShareLink } from '../components/share-link.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useRemembered } from '../state/remembered.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { useSavedScroll } from '../state/use-saved-scroll.js';
import { downloadEntries, downloadFolder } from './download.js';
import { EntryGrid } from './entry-grid.js';
import { EntryTable } from './entry-table.js';
import type { Entry, Folder } from './folder.js';
import { lastListed } from './neighbours.js';
import { SelectAll, useSelection } from './selection.js';
import type { Order } from './sort-entries.js';
import { useEntries } from './use-entries.js';

export interface FolderBrowserProps {
  /** Must keep its identity between renders. */
  readonly folder: Folder;
  /** A change reloads the entries. */
  readonly revision?: number;
  readonly empty: ComponentChildren;
  /** More buttons for the selected entries, or for the whole folder if there are none. */
  readonly actions?: (selected: readonly Entry[]) => ComponentChildren;
}

interface Search {
  readonly query: string;
  readonly isRecursive: boolean;
}

export function FolderBrowser({ folder, revision = 0, empty, actions }: FolderBrowserProps) {
  const texts = useTexts();
  const session = useSession();
  const [unrestored, setUnrestored] = useState(useSavedScroll());
  // The search is kept in the history entry, so that Back returns to its results.
  const [{ query, isRecursive }, setSearch] = useState<Search>({ query: '', isRecursive: false, ...history.state });
  const search = (next: Search) => {
    if (next.query === query && next.isRecursive === isRecursive) return;
    history.replaceState(next, '');
    setUnrestored(undefined);
    setSearch(next);
  };
  const [order, setOrder] = useRemembered<Order>('order', { by: 'name', isDescending: false });
  const [isGrid, setGrid] = useRemembered('grid', false);
  const {
    items: entries,
    isLoading,
    hasMore,
    error,
    reload,
  } = useEntries(folder, { query, isRecursive, order, revision });
  const selection = useSelection(entries);
  useLayoutEffect(() => {
    lastListed.value = { folder, entries };
  }, [entries]);
  const failure = error && <Failure error={error} onRetry={reload} />;
  if (entries.length === 0 && query === '')
    return failure ?? (isLoading ? <p class="quiet waiting">{texts.loading}</p> : <div class="empty">{empty}</div>);

  // Entries change their places until all have been loaded and sorted.
  const returnTo =
    unrestored === undefined || isLoading
      ? undefined
      : {
          scrollY: unrestored.scrollY,
          index: entries.findIndex((entry) => folder.hrefOf(entry) === unrestored.opened),
          onRestored: () => setUnrestored(undefined),
        };
  const selected = selection.entries;
  const file = selected.length === 1 && selected[0]!.kind === 'file' ? selected[0] : undefined;
  const isWhole = selected.length === 0 || (selection.isAll && selected.length > 1 && query === '');
  const download = () =>
    isWhole ? downloadFolder(session, folder) : downloadEntries(session, folder, selected, texts);
  return (
    <div class="browser">
      <div class="tools">
        <SearchField
          label={texts.browser.search}
          initial={query}
          onSearch={(text) => search({ query: text.trim(), isRecursive })}
        />
        {query !== '' && (
          <label class="check">
            <input
              type="checkbox"
              checked={isRecursive}
              onChange={() => search({ query, isRecursive: !isRecursive })}
            />
            {texts.browser.recursive}
          </label>
        )}
        <div class="switch">
          <button type="button" aria-pressed={!isGrid} onClick={() => setGrid(false)}>
            {texts.browser.list}
          </button>
          <button type="button" aria-pressed={isGrid} onClick={() => setGrid(true)}>
            {texts.browser.grid}
          </button>
        </div>
      </div>
      <div class="selection">
        <SelectAll selection={selection} />
        <p role="status">
          {selected.length > 0 ? texts.browser.selected(selected.length) : <Totals entries={entries} />}
          {isLoading && ` · ${texts.loading}`}
        </p>
        {/* Beside search results, a button for the whole folder would seem to apply to the results. */}
        {(selected.length > 0 || (query === '' && folder.mayDownload)) && (
          <div class="actions">
            <button type="button" onClick={() => attempt(download)}>
              {selected.length === 0 ? texts.browser.downloadFolder : texts.download}
            </button>
            {file && <ShareLink target={folder.linkTargetOf(file)} />}
            {actions?.(selected)}
          </div>
        )}
      </div>
      {hasMore && <p class="notice">{texts.browser.truncated(entries.length)}</p>}
      {failure}
      {entries.length === 0 ? (
        !isLoading && !error && <p class="empty">{texts.browser.nothingFound}</p>
      ) : isGrid ? (
        <EntryGrid {...{ folder, entries, selection, returnTo }} />
      ) : (
        <EntryTable {...{ folder, entries, selection, returnTo, order }} onOrder={setOrder} />
      )}
    </div>
  );
}

function Totals({ entries }: { readonly entries: readonly Entry[] }) {
  const texts = useTexts();
  const format = useFormat();
  const [folders, bytes] = useMemo(
    () => [
      entries.filter(({ kind }) => kind === 'folder').length,
      entries.reduce((sum, { size = 0 }) => sum + size, 0),
    ],
    [entries],
  );
  const files = entries.length - folders;
  const parts = [
    folders > 0 && texts.browser.folders(folders),
    (files > 0 || folders === 0) && texts.browser.files(files, format.bytes(bytes)),
  ];
  return <span class="quiet">{texts.list(parts.filter((part) => part !== false))}</span>;
}
