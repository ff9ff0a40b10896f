// Virtualized tables: `Table` for items in memory, and `Listing`, which adds an empty state and infinite scrolling.

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { List } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';
import { type ListPlace, useVirtualRows } from './virtual-rows.js';

export interface TableProps<T> {
  readonly items: readonly T[];
  /** The table's accessible name. */
  readonly label: string;
  readonly columns: readonly Column[];
  readonly keyOf: (item: T) => string;
  readonly row: (item: T) => ComponentChildren;
  readonly returnTo?: ListPlace | undefined;
}

export interface ListingProps<T> extends Omit<TableProps<T>, 'items'> {
  readonly list: List<T>;
  readonly empty: ComponentChildren;
}

export interface Column {
  readonly name: string;
  /** `number` columns are right-aligned. `minor` columns are hidden on narrow screens. */
  readonly kind?: 'number' | 'minor' | 'minor number' | 'actions' | undefined;
  readonly sorted?: 'ascending' | 'descending' | undefined;
  /** Makes the heading a button. */
  readonly onSort?: () => void;
}

export function Listing<T>({ list, empty, ...table }: ListingProps<T>) {
  const texts = useTexts();
  const { items, isLoading, error } = list;
  if (items.length === 0 && error === undefined) {
    return isLoading ? <p class="quiet waiting">{texts.loading}</p> : <div class="empty">{empty}</div>;
  }
  return (
    <>
      {items.length > 0 && <Table items={items} {...table} />}
      {error && <Failure error={error} onRetry={list.reload} />}
      {list.hasMore && <More list={list} />}
    </>
  );
}

export function Table<T>({ items, label, columns, keyOf, row, returnTo }: TableProps<T>) {
  const { container, isVirtual, start, end, pixelsBefore, pixelsAfter, onKeyDown } =
    useVirtualRows<HTMLTableSectionElement>(items.length, returnTo);
  return (
    <table
      class={isVirtual ? 'listing virtual' : 'listing'}
      aria-label={label}
      aria-rowcount={items.length + 1}
      onKeyDown={onKeyDown}
    >
      <thead>
        <tr aria-rowindex={1}>
          {columns.map(({ name, kind, sorted, onSort }) => (
            <th key={name} scope="col" class={kind} aria-sort={sorted}>
              {onSort ? (
                <button type="button" class="link" onClick={onSort}>
                  {name}
                </button>
              ) : (
                <span class={kind === 'actions' ? 'hidden' : undefined}>{name}</span>
              )}
            </th>
          ))}
        </tr>
      </thead>
      <tbody ref={container} style={{ '--before': `${pixelsBefore}px`, '--after': `${pixelsAfter}px` }}>
        {items.slice(start, end).map((item, offset) => (
          <tr key={keyOf(item)} data-index={start + offset} aria-rowindex={start + offset + 2}>
            {row(item)}
          </tr>
        ))}
      </tbody>
    </table>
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
