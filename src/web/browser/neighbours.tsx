// Links from a file to the previous and the next one, in the order in which the folder browser last listed them.

import { useMemo } from 'preact/hooks';
import { Cell, useCell } from '../state/cell.js';
import { useTexts } from '../state/preferences.js';
import type { Entry, Folder } from './folder.js';

interface Listed {
  readonly folder: Folder;
  readonly entries: readonly Entry[];
}

export const lastListed: Cell<Listed | undefined> = new Cell<Listed | undefined>(undefined);

/** Renders nothing unless the file with this entry id and URL was listed. */
export function Neighbours({ id, href }: { readonly id: string; readonly href: string }) {
  const texts = useTexts();
  const listed = useCell(lastListed);
  const files = useMemo(() => listed?.entries.filter(({ kind }) => kind === 'file') ?? [], [listed]);
  const index = files.findIndex((file) => file.id === id);
  if (index < 0 || files.length < 2 || listed?.folder.hrefOf(files[index]!) !== href) return null;
  const link = (file: Entry | undefined, text: string) =>
    file ? (
      <a href={listed.folder.hrefOf(file)} title={file.name}>
        {text}
      </a>
    ) : (
      <span class="quiet">{text}</span>
    );
  return (
    <nav class="pager" aria-label={texts.browser.neighbours}>
      {link(files[index - 1], texts.browser.previous)}
      <span class="quiet">{texts.browser.position(index + 1, files.length)}</span>
      {link(files[index + 1], texts.browser.next)}
    </nav>
  );
}
