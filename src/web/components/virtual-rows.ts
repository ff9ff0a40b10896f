// List virtualization: a long list renders only the items near the viewport, and empty space stands in for the others.
// The window scrolls, and all rows have the same height. Each item's element needs a `data-index` attribute.

import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Shorter lists are rendered whole, so that the browser's own search finds their text. */
const wholeCountMax = 200;
/** The rendered range moves by this many rows at a time, and extends at least as far beyond the viewport. */
const marginRows = 8;

export interface VirtualRows<E> {
  /** For the parent of the items: a table body or a CSS grid. */
  readonly container: RefObject<E | null>;
  readonly isVirtual: boolean;
  readonly start: number;
  readonly end: number;
  readonly pixelsBefore: number;
  readonly pixelsAfter: number;
  /** Moves the focus between items with the arrow keys, Home, End, Page Up and Page Down. */
  onKeyDown(event: KeyboardEvent): void;
}

/** The place at which the user left a list. */
export interface ListPlace {
  readonly scrollY: number;
  /** The item that gets the focus, or -1. If it has moved out of view, the window follows it. */
  readonly index: number;
  onRestored(): void;
}

interface Focusing {
  readonly index: number;
  readonly selector: string;
  readonly keepsScroll?: true;
}

interface Geometry {
  readonly columns: number;
  readonly rowPixels: number;
  readonly firstRow: number;
  readonly pageRows: number;
}

export function useVirtualRows<E extends HTMLElement>(count: number, returnTo?: ListPlace): VirtualRows<E> {
  const container = useRef<E>(null);
  const [geometry, setGeometry] = useState<Geometry>({ columns: 1, rowPixels: 40, firstRow: 0, pageRows: 20 });
  const focusing = useRef<Focusing>(undefined);
  const measure = () => {
    const next = container.current && geometryOf(container.current);
    if (next) setGeometry((last) => (JSON.stringify(last) === JSON.stringify(next) ? last : next));
  };
  useLayoutEffect(() => {
    const controller = new AbortController();
    for (const name of ['scroll', 'resize']) addEventListener(name, measure, { signal: controller.signal });
    measure();
    return () => controller.abort();
  }, [count]);
  const itemAt = (index: number) => container.current?.querySelector(`[data-index="${index}"]`);
  /** False while the item that is to get the focus is not rendered. */
  const focus = (): boolean => {
    const wanted = focusing.current;
    const item = wanted && itemAt(wanted.index);
    if (!item) return false;
    focusing.current = undefined;
    item.querySelector<HTMLElement>(wanted.selector)?.focus({ preventScroll: true });
    if (!wanted.keepsScroll) item.scrollIntoView({ block: 'nearest' });
    return true;
  };

  const { columns, rowPixels, pageRows } = geometry;
  /** Relative to the viewport. */
  const topOf = (index: number) =>
    itemAt(index)?.getBoundingClientRect().top ??
    container.current!.getBoundingClientRect().top + Math.floor(index / columns) * rowPixels;
  const restore = ({ scrollY, index, onRestored }: ListPlace) => {
    // The page has its final height only after a render with the measured geometry.
    const actual = geometryOf(container.current!);
    if (actual?.columns !== columns || actual.rowPixels !== rowPixels) return measure();
    onRestored();
    scrollTo(0, scrollY);
    if (index < 0) return;
    focusing.current = { index, selector: 'a', keepsScroll: true };
    const top = topOf(index);
    if (top + rowPixels <= 0 || top >= innerHeight) scrollBy(0, top - innerHeight / 2);
  };
  useLayoutEffect(() => {
    if (returnTo) restore(returnTo);
    focus();
  });

  const onKeyDown = (event: KeyboardEvent) => {
    const target = event.target as HTMLElement;
    const from = target.closest<HTMLElement>('[data-index]')?.dataset.index;
    const step = stepOf(event.key, geometry, count);
    if (from === undefined || step === undefined || event.altKey || event.metaKey || target.matches('select')) return;
    event.preventDefault();
    const index = Math.min(Math.max(Number(from) + step, 0), count - 1);
    focusing.current = { index, selector: target.matches('input') ? 'input' : 'a, button' };
    if (!focus()) scrollBy(0, topOf(index) - innerHeight / 2);
  };
  const isVirtual = count > wholeCountMax;
  const rows = Math.ceil(count / columns);
  const first = isVirtual ? Math.max(0, Math.min(geometry.firstRow, rows) - marginRows) : 0;
  const last = isVirtual ? Math.min(rows, first + pageRows + 3 * marginRows) : rows;
  return {
    container,
    isVirtual,
    onKeyDown,
    start: first * columns,
    end: Math.min(count, last * columns),
    pixelsBefore: first * rowPixels,
    pixelsAfter: (rows - last) * rowPixels,
  };
}

function geometryOf(container: HTMLElement): Geometry | undefined {
  // A whole number: a rounding error would add up over all the rows above the viewport.
  const rowPixels = container.querySelector<HTMLElement>('[data-index]')?.offsetHeight;
  if (!rowPixels) return undefined;
  const rowsAbove = Math.max(0, -container.getBoundingClientRect().top / rowPixels);
  return {
    columns: getComputedStyle(container).gridTemplateColumns.split(' ').length,
    rowPixels,
    firstRow: marginRows * Math.floor(rowsAbove / marginRows),
    pageRows: Math.ceil(innerHeight / rowPixels),
  };
}

function stepOf(key: string, { columns, pageRows }: Geometry, count: number): number | undefined {
  const page = columns * Math.max(1, pageRows - 2);
  const sideways = columns > 1 && { ArrowLeft: -1, ArrowRight: 1 };
  return {
    ...sideways,
    ArrowUp: -columns,
    ArrowDown: columns,
    PageUp: -page,
    PageDown: page,
    Home: -count,
    End: count,
  }[key];
}
