// The total size of all versions of files and named trees, as if they shared nothing. A count reads their rows, and no
// blob. It runs only on request, and the longer it takes, the longer its result is reused. Calls may overlap.

import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import { decodeFileRow, fileKeys } from '../file/file-rows.js';
import { decodeVersion, treeNameKeys } from '../tree/tree-name-rows.js';

/** How long a response waits for a new count of the named bytes, and the share of the time in which counts run. */
const nameCountWaitMillisecondsMax = 500;
export const nameCountTimeFractionMax = 0.02;

export interface NamedTotalDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly clock: Clock;
  readonly tasks: TaskRunner;
}

export class NamedTotal {
  #bytes: number | undefined;
  /** Monotonic. Infinite until the current count succeeds; the task retries it. */
  #dueAt = 0;
  /** Ends with the current count, or when requests have waited long enough for it. Until then the count does not rest. */
  #waiting: Promise<void> | undefined;
  readonly #task: Task;

  constructor(private readonly deps: NamedTotalDeps) {
    this.#task = deps.tasks.add({ name: 'name-count', run: () => this.#count() });
  }

  /** Returns the latest result, which is undefined until the first count has ended. */
  async read(): Promise<number | undefined> {
    const { clock } = this.deps;
    if (clock.monotonic() >= this.#dueAt) {
      this.#dueAt = Number.POSITIVE_INFINITY;
      this.#waiting = this.#task.hurry(() => resultWithin(clock, nameCountWaitMillisecondsMax, this.#task.runNow()));
    }
    await this.#waiting;
    return this.#bytes;
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  async #count(): Promise<void> {
    const { kv, clock } = this.deps;
    const [startedAt, pace] = [clock.monotonic(), this.#task.pacer('idle')];
    const sum = async (prefix: Uint8Array, bytesOf: (row: Uint8Array) => number) => {
      let bytes = 0;
      for await (const { value } of rowsIn(kv, prefixRange(prefix))) {
        bytes += bytesOf(value);
        await pace();
      }
      return bytes;
    };
    const ofFiles = await sum(fileKeys.byName(''), (row) => decodeFileRow(row).bytes);
    this.#bytes = ofFiles + (await sum(treeNameKeys.allVersions(), (row) => decodeVersion(row).fileBytes));
    this.#dueAt = startedAt + (clock.monotonic() - startedAt) / nameCountTimeFractionMax;
  }
}
