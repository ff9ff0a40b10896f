// Builds the outboards that large local blobs did not get during their upload, or have lost. A build is no use of its blob.
// A reader never waits for these paced builds: it builds the file itself, which ends the one here.

import type { BlobHash, Digest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { mib } from '../../../base/units.js';
import { allParentsBytes } from '../../../lib/blake3/slice/compute-parents.js';
import type { EncodableStore, Pause } from '../encoding/encodable-store.js';
import { type OutboardFilesDeps, outboardFileBytes, writeOutboard } from './outboard-files.js';
import { needsEarlyOutboard } from './upload-outboard.js';

/** Delay of the first scan for missing outboards, and the pause between scans. */
export const outboardFirstScanMilliseconds = 5 * 60_000;
export const outboardScanMilliseconds = 24 * 60 * 60_000;
/** The free space that an outboard must leave to be built in the background. */
export const outboardFreeBytesMin = 64 * mib;

export interface OutboardScannerDeps extends OutboardFilesDeps {
  readonly store: Pick<EncodableStore, 'listStored' | 'findStored' | 'openStored'>;
  readonly tasks: Pick<TaskRunner, 'add'>;
}

export class OutboardScanner {
  readonly #scans: Task;

  constructor(private readonly deps: OutboardScannerDeps) {
    this.#scans = deps.tasks.add({
      name: 'outboard-scan',
      intervalMilliseconds: outboardScanMilliseconds,
      run: (task) => this.#scan(task),
    });
  }

  start(): this {
    this.#scans.wake(outboardFirstScanMilliseconds);
    return this;
  }

  async #scan(task: Task): Promise<void> {
    const pace = task.pacer('idle');
    let after: BlobHash | undefined;
    do {
      await pace();
      const { blobs, next } = await this.deps.store.listStored({ after });
      for (const blob of blobs) if (needsEarlyOutboard(blob.size)) await this.#build(blob, task, pace);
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
      if (totalBytes > 0 && freeBytes - allParentsBytes(digest.size) < outboardFreeBytesMin) return;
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
    await this.#scans.close();
  }
}
