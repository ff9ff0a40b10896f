// Checks chunks by reading them whole, since the store verifies every block that it reads. In a cluster all copies are read, and
// those mended that need it. One task runs at a time, the most urgent first; completed tasks are remembered for a while.

import { refuseWhenCanceled } from '../base/async/interruptible.js';
import { blobPieces } from '../base/blob-pieces.js';
import type { BlobStore } from '../base/blob-store.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, hashHex } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { type Random, uniqueName } from '../base/random.js';
import { type RecoveryPriority, type RecoveryTask, recoveryPriorities } from './cluster.js';

/** How a chunk was found, and left. */
export interface ChunkCondition {
  /** There is a whole copy. */
  readonly isWhole: boolean;
  /** How many copies were made again. */
  readonly mendedCopies: number;
}

export interface RecoveryDeps {
  readonly store: Pick<BlobStore, 'stat' | 'open'>;
  /** Reads all copies of a chunk, and makes those again that are missing or damaged. Undefined where there is one copy of each. */
  readonly mend?: ((chunk: BlobHash, signal: AbortSignal) => Promise<ChunkCondition>) | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** A task begins when this has resolved. */
  readonly onStart?: ((task: RecoveryTask) => Promise<void>) | undefined;
  /** Told of every step of every task that follows. */
  readonly onProgress?: ((task: RecoveryTask) => void) | undefined;
}

type Task = { -readonly [Key in keyof RecoveryTask]: RecoveryTask[Key] } & {
  readonly chunks: readonly BlobHash[];
  lostChunks: BlobHash[];
};

export class Recovery {
  readonly #deps: RecoveryDeps;
  /** In the order in which they came. */
  readonly #tasks = new Map<string, Task>();
  #running: Promise<void> | undefined;
  readonly #closing = new AbortController();

  constructor(deps: RecoveryDeps) {
    this.#deps = deps;
  }

  /** `not_found` names the first chunk that is not here, and nothing is begun. `overloaded` when too many wait. */
  async start(chunks: readonly BlobHash[], priority: RecoveryPriority): Promise<RecoveryTask> {
    const { store, clock, random } = this.#deps;
    const stats = await store.stat(chunks);
    const missing = chunks[stats.indexOf(undefined)];
    if (missing !== undefined) throw noSuchChunk(missing);
    if (this.#waiting().length >= limits.recoveryTasksWaitingCountMax) {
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
    await this.#deps.onStart?.(task);
    this.#tasks.set(task.taskId, task);
    this.#forgetOld();
    this.#running ??= this.#run();
    return { ...task };
  }

  find(taskId: string): RecoveryTask {
    const task = this.#tasks.get(taskId);
    if (task === undefined) throw new CairnError('not_found', `there is no task ${JSON.stringify(taskId)}`);
    return { ...task };
  }

  /** Ends the running task early. Resolves when no chunk is being read. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
  }

  #waiting(): Task[] {
    return [...this.#tasks.values()].filter(({ state }) => state === 'waiting');
  }

  #forgetOld(): void {
    for (const [taskId, { state }] of this.#tasks) {
      if (this.#tasks.size <= limits.recoveryTasksCountMax) return;
      if (state === 'completed') this.#tasks.delete(taskId);
    }
  }

  async #run(): Promise<void> {
    for (let task = this.#mostUrgent(); task !== undefined; task = this.#mostUrgent()) {
      task.state = 'running';
      this.#deps.onProgress?.(task);
      for (const hash of task.chunks) {
        const { isWhole, mendedCopies } = await this.#check(hash);
        if (this.#closing.signal.aborted) return;
        task.mendedCopies += mendedCopies;
        if (isWhole) task.verifiedChunks++;
        else task.lostChunks.push(hash);
        this.#deps.onProgress?.(task);
      }
      task.state = 'completed';
      this.#deps.onProgress?.(task);
    }
    this.#running = undefined;
  }

  #mostUrgent(): Task | undefined {
    const urgency = ({ priority }: Task) => recoveryPriorities.indexOf(priority);
    const [first] = this.#waiting().sort((a, b) => urgency(b) - urgency(a));
    return first;
  }

  async #check(chunk: BlobHash): Promise<ChunkCondition> {
    const { store, mend } = this.#deps;
    const { signal } = this.#closing;
    try {
      if (mend !== undefined) return await mend(chunk, signal);
      return { isWhole: await isWholeIn(store, chunk, signal), mendedCopies: 0 };
    } catch {
      // The disk cannot read it: lost for now.
      return { isWhole: false, mendedCopies: 0 };
    }
  }
}

/** Whether a store has a chunk, and all its bytes. Fails as reading does, unless the chunk is damaged. */
export async function isWholeIn(
  store: Pick<BlobStore, 'open'>,
  chunk: BlobHash,
  signal: AbortSignal,
): Promise<boolean> {
  const handle = await store.open(chunk);
  if (handle === undefined) return false;
  try {
    for await (const _ of blobPieces(handle)) refuseWhenCanceled(signal);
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
