// Tries one way after the other until one succeeds. The next is begun when the one before it fails, or takes suspiciously long.

export interface FirstToSucceedOptions {
  /** Calls back when the next way should be tried, though the last has not failed. Returns a function that cancels that. */
  readonly hedge?: ((callback: () => void) => () => void) | undefined;
}

/** Fails as the first way did when all fail. There must be one way at least. */
export function firstToSucceed<T>(
  ways: readonly (() => Promise<T>)[],
  { hedge = () => () => {} }: FirstToSucceedOptions = {},
): Promise<T> {
  return new Promise((resolve, reject) => {
    const failures: unknown[] = [];
    let next = 0;
    let isOver = false;
    let cancel = () => {};
    const begin = () => {
      cancel();
      const way = ways[next++];
      if (way === undefined || isOver) return;
      if (next < ways.length) cancel = hedge(begin);
      way().then(
        (answer) => {
          isOver = true;
          cancel();
          resolve(answer);
        },
        (error) => {
          failures.push(error);
          if (failures.length === ways.length) reject(failures[0]);
          else if (failures.length === next) begin();
        },
      );
    };
    begin();
  });
}
