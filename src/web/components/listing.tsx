// A table over a list that may be long: its rows, what stands there when it is empty, and the way to more. The arrow keys go from
// the link of one row to that of the next.

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { List } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';

export interface ListingProps<T> {
  readonly list: List<T>;
  /** What it is a list of, for those who do not see it. */
  readonly label: string;
  readonly columns: readonly Column[];
  readonly empty: ComponentChildren;
  readonly keyOf: (item: T) => string;
  /** The cells of a row. */
  readonly row: (item: T) => ComponentChildren;
}

export interface Column {
  readonly name: string;
  /** Numbers stand on the right; what is minor is left out where there is little room. */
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
      {list.goesOn && <More list={list} />}
    </>
  );
}

/** Fetches more as soon as it comes into view. */
function More<T>({ list: { more, isLoading } }: { readonly list: List<T> }) {
  const texts = useTexts();
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => {
      if (entries.some(({ isIntersecting }) => isIntersecting)) more();
    });
    observer.observe(button.current!);
    return () => observer.disconnect();
    // What was fetched may not have filled the view.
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
