// A value that components follow. What several components need to know lives in a few of these.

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

  /** Returns the function that ends this. */
  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }
}

/** The value of a cell. The component is drawn again whenever it changes. */
export function useCell<T>(cell: Cell<T>): T {
  const [, redraw] = useState({});
  const { value } = cell;
  useLayoutEffect(() => {
    const stop = cell.onChange(() => redraw({}));
    // It may have changed since the component was drawn.
    if (!Object.is(cell.value, value)) redraw({});
    return stop;
  }, [cell]);
  return value;
}
