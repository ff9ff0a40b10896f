// A pool of worker threads, which keeps hashing and file I/O off the main thread. It starts with its first task, and callers
// do the first small jobs inline.

import { createRequire } from 'node:module';
import type { Piscina } from 'piscina';
import { CairnError } from '../../base/errors.js';
import { InlineBudget } from './inline-budget.js';

interface TaskOptions {
  readonly signal?: AbortSignal | undefined;
  readonly transferList?: ArrayBuffer[];
}

export class WorkerPool {
  readonly inline = new InlineBudget();
  #pool: Piscina | undefined;

  constructor(
    private readonly module: URL,
    readonly threads: number,
  ) {}

  /** Calls the module's export `name` on a thread. Throws `canceled` when the signal is aborted. */
  async run<Result>(name: string, task: unknown, { signal, transferList = [] }: TaskOptions = {}): Promise<Result> {
    this.#pool ??= startWorkers(this.module, this.threads);
    // Piscina derives the type of the list from the wrong overload of `postMessage`.
    const options = { name, signal: signal ?? null, transferList: transferList as never };
    return this.#pool.run(task, options).catch((error: unknown) => {
      throw signal?.aborted ? new CairnError('canceled', 'canceled') : error;
    });
  }

  /** Terminates the threads, even mid-task. */
  async close(): Promise<void> {
    await this.#pool?.destroy();
  }
}

/** Idle threads are kept, because starting one takes longer than most tasks. */
function startWorkers(module: URL, threads: number): Piscina {
  // Piscina starts its threads from its own files, so an application's bundler must not follow this.
  const Pool: typeof Piscina = Reflect.apply(createRequire(module), undefined, ['piscina']);
  const pool = new Pool({
    filename: module.href,
    // A thread fails to start if it inherits this flag of `node --eval`.
    ...(process.execArgv.some((flag) => flag.startsWith('--input-type')) && { execArgv: [] }),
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
