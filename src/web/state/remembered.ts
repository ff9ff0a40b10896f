// Typed access to `localStorage`. If storage is unavailable, as in some private windows, values last only for this visit.

import { useState } from 'preact/hooks';

export interface Remembered<T> {
  read(): T | undefined;
  /** Writing undefined removes the value. */
  write(value: T | undefined): void;
}

/** The values that storage has refused. */
const unsaved = new Map<string, unknown>();

export function remembered<T>(name: string): Remembered<T> {
  const key = `cairn.${name}`;
  return {
    read() {
      if (unsaved.has(key)) return unsaved.get(key) as T | undefined;
      try {
        const text = localStorage.getItem(key);
        return text === null ? undefined : (JSON.parse(text) as T);
      } catch {
        return undefined;
      }
    },
    write(value) {
      try {
        if (value === undefined) localStorage.removeItem(key);
        else localStorage.setItem(key, JSON.stringify(value));
        unsaved.delete(key);
      } catch {
        unsaved.set(key, value);
      }
    },
  };
}

/** Like `useState`, but starts with the value that was last set under this name. */
export function useRemembered<T>(name: string, initial: T): readonly [T, (value: T) => void] {
  const [value, setValue] = useState(() => remembered<T>(name).read() ?? initial);
  const set = (next: T) => {
    remembered<T>(name).write(next);
    setValue(next);
  };
  return [value, set];
}
