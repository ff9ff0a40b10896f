// Bounds the disk use of outboards. A sweep removes the files of deleted blobs. This disk does not limit the blobs that
// are stored elsewhere, so their files share a budget, above which the oldest are removed. Sweeps must not overlap, but
// any thread may build and read outboards meanwhile.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import { type BlobHash, isHashText, parseHash } from '../../../base/digest.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { Task } from '../../../base/tasks/task.js';
import { mib } from '../../../base/units.js';
import { type OutboardFilesDeps, outboardFileBytes } from './outboard-files.js';
import { outboardPath, outboardsDirectory } from './outboard-paths.js';

/** Budget for the outboards of blobs on other machines: a share of the disk, or a size if the disk reports none. */
export const remoteOutboardsDiskFractionMax = 0.05;
const remoteOutboardsBytesDefault = 1024 * mib;

export interface OutboardSweeperDeps extends Pick<OutboardFilesDeps, 'fs' | 'directory'> {
  /** All blobs of the deployment. */
  readonly blobs: Pick<BlobStore, 'stat'>;
  /** Whether the blob is stored on this disk. */
  isLocal(hash: BlobHash): boolean;
}

type SweepTask = Pick<Task, 'pacer' | 'progress' | 'signal' | 'fail'>;

export class OutboardSweeper {
  /** The sizes of the files without a local blob, by name, in the order in which sweeps have found them. */
  readonly #remote = new Map<string, number>();

  constructor(private readonly deps: OutboardSweeperDeps) {}

  async sweep(task: SweepTask): Promise<void> {
    await this.#scan(task);
    if (this.#remote.size === 0) return;
    // An outage must not suspend the budget.
    await this.#removeDeleted(task).catch((error: unknown) => task.fail(error));
    await this.#removeOldest();
  }

  async #scan(task: SweepTask): Promise<void> {
    const { fs, directory, isLocal } = this.deps;
    const names = new Set((await fs.list(outboardsDirectory(directory))).filter(isHashText));
    for (const name of this.#remote.keys()) if (!names.has(name)) this.#remote.delete(name);
    const pace = task.pacer('soon');
    for (const name of names) {
      await pace();
      const hash = parseHash(name);
      if (isLocal(hash)) this.#remote.delete(name);
      else if (!this.#remote.has(name)) this.#remote.set(name, await outboardFileBytes(fs, directory, hash));
    }
  }

  async #removeDeleted(task: SweepTask): Promise<void> {
    const names = [...this.#remote.keys()];
    while (names.length > 0) {
      const batch = names.splice(0, protocolLimits.batchItemsCountMax);
      const stats = await unlessCanceled(this.deps.blobs.stat(batch.map(parseHash)), task.signal);
      for (const [at, name] of batch.entries()) if (stats[at] === undefined) await this.#remove(name);
      task.progress();
    }
  }

  /** Keeps the newest file at any size, since each rebuild would read its whole blob. */
  async #removeOldest(): Promise<void> {
    const { totalBytes } = await this.deps.fs.space(this.deps.directory);
    const bytesMax = totalBytes === 0 ? remoteOutboardsBytesDefault : totalBytes * remoteOutboardsDiskFractionMax;
    let bytes = [...this.#remote.values()].reduce((sum, size) => sum + size, 0);
    for (const [name, size] of this.#remote) {
      if (bytes <= bytesMax || this.#remote.size === 1) return;
      await this.#remove(name);
      bytes -= size;
    }
  }

  async #remove(name: string): Promise<void> {
    await this.deps.fs.remove(outboardPath(this.deps.directory, parseHash(name)));
    this.#remote.delete(name);
  }
}
