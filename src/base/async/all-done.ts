// Waits for tasks that share resources, which must not be reused until every task has ended.

/** Like `Promise.all`, but rejects only after every task has settled. */
export async function allDone<T extends readonly unknown[]>(
  tasks: {
    readonly [K in keyof T]: Promise<T[K]>;
  },
): Promise<T> {
  await Promise.allSettled(tasks);
  return (await Promise.all(tasks)) as unknown as T;
}
