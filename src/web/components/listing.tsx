// A table for a paginated list, with an empty state and infinite scrolling. The arrow keys move the focus between rows.

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { List } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';

export interface ListingProps<T> {
  readonly list: List<T>;
  /** The table's accessible name. */
  readonly label: string;
  readonly columns: readonly Column[];
  readonly empty: ComponentChildren;
  readonly keyOf: (item: T) => string;
  readonly row: (item: T) => ComponentChildren;
}

export interface Column {
  readonly name: string;
  /** `number` columns are right-aligned. `minor` columns are hidden on narrow screens. */
  readonly kind?: 'number' | 'minor' | 'minor number' | 'actions' | undefined;
}

export function Listing<T>({ list, label, columns, empty, keyOf, row }: ListingProps<T>) {
  const texts = useTexts();
  const { items, isLoading, error } = list;
  if (items.length === 0 && error === undefined) {
    return isLoading ? <p class="quiet waiting">{texts.loading}</p> : <div class="empty">{empty}</div>;
  }
  return (
    <>
      {items.length > 0 && (
        <table class="listing" aria-label={label} onKeyDown={moveFocus}>
          <thead>
            <tr>
              {columns.map(({ name, kind }) => (
                <th key={name} scope="col" class={kind}>
                  {kind === 'actions' ? <span class="hidden">{name}</span> : name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {items.map((item) => (
              <tr key={keyOf(item)}>{row(item)}</tr>
            ))}
          </tbody>
        </table>
      )}
      {error && <Failure error={error} onRetry={list.reload} />}
      {list.hasMore && <More list={list} />}
    </>
  );
}

/** Loads the next page when the button scrolls into view. */
function More<T>({ list: { more, isLoading } }: { readonly list: List<T> }) {
  const texts = useTexts();
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => {
      if (entries.some(({ isIntersecting }) => isIntersecting)) more();
    });
    observer.observe(button.current!);
    return () => observer.disconnect();
    // Observe again after each load: the new rows may not have filled the viewport.
  }, [more, isLoading]);
  return (
    <button type="button" class="more" ref={button} onClick={more} disabled={isLoading}>
      {isLoading ? texts.loading : texts.more}
    </button>
  );
}

function moveFocus(event: KeyboardEvent & { readonly currentTarget: HTMLElement }): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  const links = [...event.currentTarget.querySelectorAll<HTMLElement>('tbody tr :is(a, button):first-of-type')];
  const rows = [...event.currentTarget.querySelectorAll('tbody tr')];
  const here = rows.findIndex((row) => row.contains(document.activeElement));
  const next = links.find((link) => rows[here + step]?.contains(link));
  if (here < 0 || next === undefined) return;
  event.preventDefault();
  next.focus();
}
