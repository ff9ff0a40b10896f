// A folder's entries as a grid of thumbnails.

import { type ListPlace, useVirtualRows } from '../components/virtual-rows.js';
import { EntryName, labelOf } from './entry-name.js';
import type { Entry, Folder } from './folder.js';
import { SelectEntry, type Selection } from './selection.js';
import { Thumbnail } from './thumbnail.js';

export interface EntryGridProps {
  readonly folder: Folder;
  readonly entries: readonly Entry[];
  readonly selection: Selection;
  readonly returnTo: ListPlace | undefined;
}

export function EntryGrid({ folder, entries, selection, returnTo }: EntryGridProps) {
  const { container, start, end, pixelsBefore, pixelsAfter, onKeyDown } = useVirtualRows<HTMLUListElement>(
    entries.length,
    returnTo,
  );
  const style = { paddingTop: `${pixelsBefore}px`, paddingBottom: `${pixelsAfter}px` };
  return (
    <ul class="grid" ref={container} aria-label={folder.name} style={style} onKeyDown={onKeyDown}>
      {entries.slice(start, end).map((entry, offset) => (
        <li key={entry.id} data-index={start + offset} aria-posinset={start + offset + 1} aria-setsize={entries.length}>
          <SelectEntry entry={entry} selection={selection} />
          <a href={folder.hrefOf(entry)} title={entry.name} aria-label={labelOf(entry)}>
            <Thumbnail folder={folder} entry={entry} />
            <EntryName entry={entry} />
          </a>
        </li>
      ))}
    </ul>
  );
}
