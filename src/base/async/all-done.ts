// Waits for several tasks whose shared resources must not be reused before all of them have ended.

/** Like `Promise.all`, but rejects only after every task has settled. */
export async function allDone<T extends readonly unknown[]>(
  tasks: {
    readonly [K in keyof T]: Promise<T[K]>;
  },
): Promise<T> {
  await Promise.allSettled(tasks);
  return (await Promise.all(tasks)) as unknown as T;
}
