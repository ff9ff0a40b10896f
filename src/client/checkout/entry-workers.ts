// Runs the tasks of `entry-worker.ts`: inline while the work is too small to justify starting a thread, then on a pool.

import { availableParallelism } from 'node:os';
import type { Piscina } from 'piscina';
import { commandLimits } from '../../base/limits/command.js';
import { ownFile } from '../../base/node/own-file.js';
import { InlineBudget, sizeOf } from '../local/inline-budget.js';
import {
  type Examined,
  type ExpectedFile,
  type ExpectedLink,
  examine,
  type IdentifyTask,
  identify,
  type Named,
  type Placed,
  type PlaceTask,
  type Present,
  place,
} from './entry-worker.js';
import { entryPath } from './safe-directory.js';

type Task = readonly (ExpectedFile | ExpectedLink)[] | IdentifyTask | PlaceTask;
type Pool = Piscina<Task, Examined[] | Present[] | Placed[]>;

export class EntryWorkers {
  readonly threads = Math.min(availableParallelism(), commandLimits.hashThreadsCountMax);
  readonly #script = ownFile(import.meta.url, 'entry-worker.js', 'checkout');
  #pool: Promise<Pool> | undefined;
  readonly #inline = new InlineBudget();

  async examine(entries: readonly (ExpectedFile | ExpectedLink)[]): Promise<Examined[]> {
    // An upper bound: a file with the wrong size is not read.
    const bytesOf = (entry: ExpectedFile | ExpectedLink) => ('size' in entry ? entry.size : 0);
    if (this.#inline.takes(entries, bytesOf)) return examine(entries);
    return (await this.#threadPool()).run(entries, { name: 'examine' }) as Promise<Examined[]>;
  }

  async identify(task: IdentifyTask): Promise<Present[]> {
    const bytesOf = ({ directory, name }: Named) => sizeOf(entryPath(directory, name));
    if (this.#inline.takes(task.entries, bytesOf)) return identify(task);
    return (await this.#threadPool()).run(task, { name: 'identify' }) as Promise<Present[]>;
  }

  /** Transfers the buffer of `task.bytes`; the caller must not use it afterwards. */
  async place(task: PlaceTask): Promise<Placed[]> {
    if (this.#inline.takes(task.files, ({ start, end }) => end - start)) return place(task);
    const transferList = [task.bytes.buffer as ArrayBuffer];
    return (await this.#threadPool()).run(task, { name: 'place', transferList }) as Promise<Placed[]>;
  }

  /** Terminates the threads, even mid-task, which may leave temporary files behind. */
  async close(): Promise<void> {
    await (await this.#pool)?.destroy();
  }

  #threadPool(): Promise<Pool> {
    this.#pool ??= import('../local/worker-pool.js').then(({ startWorkers }) =>
      startWorkers(this.#script, this.threads),
    );
    return this.#pool;
  }
}
