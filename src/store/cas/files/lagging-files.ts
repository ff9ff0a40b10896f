// Large files that lag behind the log, which happens only in `memory` durability. A new file may not be durable yet,
// and an obsolete one must not be unlinked until the record that obsoletes it is durable. `settle` syncs the former and
// removes the latter.

import type { SyncFailure } from '../sync-failure.js';
import type { LargeFileName, LargeFiles } from './large-files.js';

export class LaggingFiles {
  readonly #unsynced = new Set<LargeFileName>();
  #obsolete: { readonly name: LargeFileName; readonly bytes: number }[] = [];
  #obsoleteBytes = 0;

  /** The space that `settle` has yet to free. */
  get obsoleteBytes(): number {
    return this.#obsoleteBytes;
  }

  /** The file was adopted without being synced. */
  addUnsynced(name: LargeFileName): void {
    this.#unsynced.add(name);
  }

  /** Called if appending the file's record has failed. */
  forgetUnsynced(name: LargeFileName): void {
    this.#unsynced.delete(name);
  }

  /** The file's blob was deleted, or has another file now. */
  addObsolete(name: LargeFileName, bytes: number): void {
    this.#obsolete.push({ name, bytes });
    this.#obsoleteBytes += bytes;
  }

  /** Makes everything durable that was written before the call. */
  async settle(files: LargeFiles, syncFailure: SyncFailure, syncLog: () => Promise<void>): Promise<void> {
    const obsolete = this.#obsolete;
    this.#obsolete = [];
    try {
      for (const name of [...this.#unsynced]) {
        await syncFailure.guard(() => files.sync(name));
        this.#unsynced.delete(name);
      }
      await syncFailure.guard(syncLog);
    } catch (error) {
      this.#obsolete.push(...obsolete);
      throw error;
    }
    let removedCount = 0;
    try {
      for (const { name, bytes } of obsolete) {
        await files.removeWhenUnused(name);
        this.#obsoleteBytes -= bytes;
        removedCount++;
      }
    } finally {
      for (const { bytes } of obsolete.slice(removedCount)) this.#obsoleteBytes -= bytes;
    }
  }
}
