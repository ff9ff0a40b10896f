// Worker thread pools, which keep hashing and file I/O off the main thread.

import { createRequire } from 'node:module';
import type { Piscina } from 'piscina';

/**
 * Each thread loads `module` and calls its export `name`, unless a task names another. Idle threads are kept, because
 * starting one takes longer than most tasks.
 */
export function startWorkers<Task, Result>(module: URL, threads: number, name?: string): Piscina<Task, Result> {
  // Piscina starts its threads from its own files, so an application's bundler must not follow this.
  const Pool: typeof Piscina = Reflect.apply(createRequire(module), undefined, ['piscina']);
  const pool = new Pool<Task, Result>({
    filename: module.href,
    // A thread fails to start if it inherits this flag of `node --eval`.
    ...(process.execArgv.some((flag) => flag.startsWith('--input-type')) && { execArgv: [] }),
    ...(name !== undefined && { name }),
    minThreads: 1,
    maxThreads: threads,
    idleTimeout: Number.POSITIVE_INFINITY,
  });
  ignoreAbandonedResults(pool);
  return pool;
}

/**
 * A canceled task, or one whose pool is being destroyed, may already have sent its result. Piscina reports such a
 * result as a pool error, which would crash the process.
 */
export function ignoreAbandonedResults(pool: Pick<Piscina, 'on'>): void {
  pool.on('error', (error: Error) => {
    if (!error.message.startsWith('Unexpected message from Worker')) throw error;
  });
}
