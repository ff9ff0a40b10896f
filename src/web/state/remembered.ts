// What the browser keeps for the page between visits. It may refuse, as in a private window; then it is only for this visit.

export interface Remembered<T> {
  read(): T | undefined;
  /** Undefined forgets it. */
  write(value: T | undefined): void;
}

export function remembered<T>(name: string): Remembered<T> {
  const key = `cairn.${name}`;
  return {
    read() {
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
      } catch {
        // It is forgotten with the page.
      }
    },
  };
}
