// Builds the outboards of large local blobs in the background, so that their first slices need not. One task follows new
// blobs, and another scans the store for the rest, including those whose build failed or was interrupted. A build is no
// use of its blob. A reader never waits for these paced builds: it builds the file itself, which ends the one here.

import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { allParentsBytes } from '../../../lib/blake3/slice/compute-parents.js';
import type { EncodableStore, Pause } from '../encoding/encodable-store.js';
import { TemporaryFiles } from '../files/temporary-files.js';
import { type OutboardFilesDeps, outboardFileBytes, writeOutboard } from './outboard-files.js';

export interface OutboardBuilderDeps extends OutboardFilesDeps {
  readonly store: Pick<EncodableStore, 'listStored' | 'findStored' | 'openStored'>;
  readonly tasks: Pick<TaskRunner, 'add'>;
}

const isLarge = ({ size }: Digest) => size > limits.lazyOutboardBlobBytesMax;

export class OutboardBuilder {
  readonly #queue = new Map<string, Digest>();
  readonly #builds: Task;
  readonly #scans: Task;

  constructor(private readonly deps: OutboardBuilderDeps) {
    this.#builds = deps.tasks.add({
      name: 'outboard-build',
      backlog: () => this.#queue.size,
      run: (task) => this.#buildQueued(task),
    });
    this.#scans = deps.tasks.add({
      name: 'outboard-scan',
      intervalMilliseconds: limits.outboardScanMilliseconds,
      run: (task) => this.#scan(task),
    });
  }

  start(): this {
    this.#builds.start();
    this.#scans.wake(limits.outboardFirstScanMilliseconds);
    return this;
  }

  /** Takes every new blob. */
  add(digest: Digest): void {
    if (!isLarge(digest) || this.#queue.size >= limits.outboardsQueuedCountMax) return;
    this.#queue.set(hashKey(digest.hash), digest);
    this.#builds.wake();
  }

  async #buildQueued(task: Task): Promise<void> {
    const temporary = new TemporaryFiles(this.deps.fs, this.deps.random, this.deps.directory);
    let hasOtherWrites = false;
    const rest = task.pacer(() => (hasOtherWrites ? 'idle' : 'soon'));
    const pace = async () => {
      // Uploads must keep their rate. Each large one has a temporary file, as has this build.
      hasOtherWrites = (await temporary.count()) > 1;
      await rest();
    };
    for (const [key, digest] of this.#queue) {
      this.#queue.delete(key);
      await this.#build(digest, task, pace);
    }
  }

  async #scan(task: Task): Promise<void> {
    const pace = task.pacer('idle');
    let after: BlobHash | undefined;
    do {
      await pace();
      const { blobs, next } = await this.deps.store.listStored({ after });
      for (const blob of blobs.filter(isLarge)) await this.#build(blob, task, pace);
      after = next;
    } while (after !== undefined);
  }

  async #build(digest: Digest, task: Task, pace: Pause): Promise<void> {
    const { fs, directory, store } = this.deps;
    const beforeRead = async () => {
      await pace();
      if (!(await this.#isMissing(digest))) throw new CairnError('canceled', 'the outboard is no longer needed');
    };
    try {
      await beforeRead();
      const { totalBytes, freeBytes } = await fs.space(directory);
      if (totalBytes > 0 && freeBytes - allParentsBytes(digest.size) < limits.outboardFreeBytesMin) return;
      await writeOutboard(this.deps, { open: (hash) => store.openStored(hash), beforeRead }, digest);
    } catch (error) {
      task.throwIfStopped();
      if (!['canceled', 'not_found'].includes(errorCode(error))) task.warn(error);
    }
  }

  /** Whether the blob is intact and has no whole outboard. A crash can truncate the file, which is not synced. */
  async #isMissing({ hash, size }: Digest): Promise<boolean> {
    const { fs, directory, store } = this.deps;
    if (store.findStored(hash)?.isDamaged !== false) return false;
    return (await outboardFileBytes(fs, directory, hash)) !== allParentsBytes(size);
  }

  async close(): Promise<void> {
    await Promise.all([this.#builds.close(), this.#scans.close()]);
  }
}
