// The selected entries of a listing, and their checkboxes. An entry that a search hides is not selected, so that an
// action never affects more than the listing has.

import { useMemo, useRef, useState } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';
import type { Entry } from './folder.js';

export interface Selection {
  readonly entries: readonly Entry[];
  readonly isAll: boolean;
  has(entry: Entry): boolean;
  /** With `isRange`, also sets the entries back to the one that was toggled before. */
  toggle(entry: Entry, isRange: boolean): void;
  setAll(isSelected: boolean): void;
}

export function useSelection(listed: readonly Entry[]): Selection {
  const [ids, setIds] = useState<ReadonlySet<string>>(new Set());
  const anchor = useRef<string>(undefined);
  const entries = useMemo(() => (ids.size === 0 ? [] : listed.filter(({ id }) => ids.has(id))), [listed, ids]);
  return {
    entries,
    isAll: entries.length > 0 && entries.length === listed.length,
    has: ({ id }) => ids.has(id),
    toggle(entry, isRange) {
      const to = listed.indexOf(entry);
      const from = isRange ? listed.findIndex(({ id }) => id === anchor.current) : -1;
      const next = new Set(ids);
      for (const { id } of from < 0 ? [entry] : listed.slice(Math.min(from, to), Math.max(from, to) + 1)) {
        if (ids.has(entry.id)) next.delete(id);
        else next.add(id);
      }
      anchor.current = entry.id;
      setIds(next);
    },
    setAll: (isSelected) => setIds(new Set(isSelected ? listed.map(({ id }) => id) : [])),
  };
}

export function SelectEntry({ entry, selection }: { readonly entry: Entry; readonly selection: Selection }) {
  const texts = useTexts();
  return (
    <input
      type="checkbox"
      aria-label={texts.browser.select(entry.name)}
      checked={selection.has(entry)}
      onClick={({ shiftKey }) => selection.toggle(entry, shiftKey)}
    />
  );
}

export function SelectAll({ selection: { entries, isAll, setAll } }: { readonly selection: Selection }) {
  const texts = useTexts();
  return (
    <input
      type="checkbox"
      aria-label={texts.browser.selectAll}
      checked={isAll}
      indeterminate={entries.length > 0 && !isAll}
      onClick={() => setAll(!isAll)}
    />
  );
}
