// Runs the tasks of `entry-worker.ts`: inline while the work is too small to justify starting a thread, then on a pool.

import { availableParallelism } from 'node:os';
import { commandLimits } from '../../base/limits/command.js';
import { ownFile } from '../../base/node/own-file.js';
import { sizeOf } from '../local/inline-budget.js';
import { WorkerPool } from '../local/worker-pool.js';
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

export class EntryWorkers {
  readonly threads = Math.min(availableParallelism(), commandLimits.hashThreadsCountMax);
  readonly #pool = new WorkerPool(ownFile(import.meta.url, 'entry-worker.js', 'checkout'), this.threads);

  async examine(entries: readonly (ExpectedFile | ExpectedLink)[]): Promise<Examined[]> {
    // An upper bound: a file with the wrong size is not read.
    const bytesOf = (entry: ExpectedFile | ExpectedLink) => ('size' in entry ? entry.size : 0);
    if (this.#pool.inline.takes(entries, bytesOf)) return examine(entries);
    return this.#pool.run('examine', entries);
  }

  async identify(task: IdentifyTask): Promise<Present[]> {
    const bytesOf = ({ directory, name }: Named) => sizeOf(entryPath(directory, name));
    if (this.#pool.inline.takes(task.entries, bytesOf)) return identify(task);
    return this.#pool.run('identify', task);
  }

  /** Transfers the buffer of `task.bytes`; the caller must not use it afterwards. */
  async place(task: PlaceTask): Promise<Placed[]> {
    if (this.#pool.inline.takes(task.files, ({ start, end }) => end - start)) return place(task);
    const transferList = [task.bytes.buffer as ArrayBuffer];
    return this.#pool.run('place', task, { transferList });
  }

  /** Terminates the threads, even mid-task, which may leave temporary files behind. */
  close(): Promise<void> {
    return this.#pool.close();
  }
}
