// An observable value. State that several components share is kept in cells.

import { useLayoutEffect, useState } from 'preact/hooks';
import { Listeners } from '../../base/async/listeners.js';

export class Cell<T> {
  #value: T;
  readonly #listeners = new Listeners();

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set value(value: T) {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    this.#listeners.emit();
  }

  /** Returns a function that unsubscribes the listener. */
  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }
}

/** Returns the cell's value, and re-renders the component when it changes. */
export function useCell<T>(cell: Cell<T>): T {
  const [, redraw] = useState({});
  const { value } = cell;
  useLayoutEffect(() => {
    const stop = cell.onChange(() => redraw({}));
    // The value may have changed between rendering and subscribing.
    if (!Object.is(cell.value, value)) redraw({});
    return stop;
  }, [cell]);
  return value;
}
