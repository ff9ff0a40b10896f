// Recovery tasks, which verify chunks on an operator's request. Reading a chunk in full verifies it, because the store
// checks every block that it reads. A cluster reads all replicas and repairs the bad ones. Tasks run one at a time,
// highest priority first, and the most recent completed ones stay queryable.

import { throwIfCanceled } from '../base/async/interruptible.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, hashHex } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { clusterLimits } from '../base/limits/cluster.js';
import { type Random, uniqueName } from '../base/random.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { type RecoveryPriority, type RecoveryTask, recoveryPriorities } from './cluster.js';

export const recoveryTasksWaitingCountMax = 16;

export interface ChunkCondition {
  readonly isIntact: boolean;
  readonly mendedCopies: number;
}

export interface RecoveryDeps {
  readonly store: Pick<BlobStore, 'stat' | 'open'>;
  /** Reads all replicas of a chunk, and rewrites the missing and damaged ones. Undefined without replication. */
  readonly repair?: ((chunk: BlobHash, signal: AbortSignal) => Promise<ChunkCondition>) | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** Awaited before a task is queued. */
  readonly onStart?: ((task: RecoveryTask) => Promise<void>) | undefined;
  readonly onProgress?: ((task: RecoveryTask) => void) | undefined;
}

type Task = { -readonly [Key in keyof RecoveryTask]: RecoveryTask[Key] } & {
  readonly chunks: readonly BlobHash[];
  lostChunks: BlobHash[];
};

export class Recovery {
  /** In order of arrival. */
  readonly #tasks = new Map<string, Task>();
  #running: Promise<void> | undefined;
  readonly #closing = new AbortController();

  constructor(private readonly deps: RecoveryDeps) {}

  /** Queues a task. Fails with `not_found` for the first missing chunk, or with `overloaded` if the queue is full. */
  async start(chunks: readonly BlobHash[], priority: RecoveryPriority): Promise<RecoveryTask> {
    const { store, clock, random } = this.deps;
    const stats = await store.stat(chunks);
    const missing = chunks[stats.indexOf(undefined)];
    if (missing !== undefined) throw noSuchChunk(missing);
    if (this.#waiting().length >= recoveryTasksWaitingCountMax) {
      throw new CairnError('overloaded', 'too many recovery tasks are waiting');
    }
    const task: Task = {
      taskId: `t_${uniqueName(random).slice(0, 12)}`,
      priority,
      state: 'waiting',
      chunks,
      totalChunks: chunks.length,
      verifiedChunks: 0,
      mendedCopies: 0,
      lostChunks: [],
      startedAt: clock.now(),
    };
    await this.deps.onStart?.(task);
    this.#tasks.set(task.taskId, task);
    this.#pruneCompleted();
    this.#running ??= this.#run();
    return { ...task };
  }

  find(taskId: string): RecoveryTask {
    const task = this.#tasks.get(taskId);
    if (task === undefined) throw new CairnError('not_found', `there is no task ${JSON.stringify(taskId)}`);
    return { ...task };
  }

  /** Interrupts the running task, and waits for its read in flight. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
  }

  #waiting(): Task[] {
    return [...this.#tasks.values()].filter(({ state }) => state === 'waiting');
  }

  #pruneCompleted(): void {
    for (const [taskId, { state }] of this.#tasks) {
      if (this.#tasks.size <= clusterLimits.recoveryTasksCountMax) return;
      if (state === 'completed') this.#tasks.delete(taskId);
    }
  }

  async #run(): Promise<void> {
    for (let task = this.#mostUrgent(); task !== undefined; task = this.#mostUrgent()) {
      task.state = 'running';
      this.deps.onProgress?.(task);
      for (const hash of task.chunks) {
        const { isIntact, mendedCopies } = await this.#check(hash);
        if (this.#closing.signal.aborted) return;
        task.mendedCopies += mendedCopies;
        if (isIntact) task.verifiedChunks++;
        else task.lostChunks.push(hash);
        this.deps.onProgress?.(task);
      }
      task.state = 'completed';
      this.deps.onProgress?.(task);
    }
    this.#running = undefined;
  }

  #mostUrgent(): Task | undefined {
    const urgency = ({ priority }: Task) => recoveryPriorities.indexOf(priority);
    const [first] = this.#waiting().sort((a, b) => urgency(b) - urgency(a));
    return first;
  }

  async #check(chunk: BlobHash): Promise<ChunkCondition> {
    const { store, repair } = this.deps;
    const { signal } = this.#closing;
    try {
      if (repair !== undefined) return await repair(chunk, signal);
      return { isIntact: await isIntactIn(store, chunk, signal), mendedCopies: 0 };
    } catch {
      // A read error counts as a loss, although it may be temporary.
      return { isIntact: false, mendedCopies: 0 };
    }
  }
}

/** Whether the store has an intact copy of the chunk. Rethrows read errors other than `corrupt`. */
export async function isIntactIn(
  store: Pick<BlobStore, 'open'>,
  chunk: BlobHash,
  signal: AbortSignal,
): Promise<boolean> {
  const handle = await store.open(chunk);
  if (handle === undefined) return false;
  try {
    for await (const _ of blobPieces(handle)) throwIfCanceled(signal);
    return true;
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    return false;
  } finally {
    await handle.close();
  }
}

function noSuchChunk(hash: BlobHash): CairnError {
  const id = `c_${hashHex(hash)}`;
  return new CairnError('not_found', `there is no chunk ${id}`, { subject: { kind: 'chunk', id } });
}
