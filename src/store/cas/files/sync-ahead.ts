// Syncs a file in the background while it is written, so that the final sync is short. One sync runs at a time, and
// only after `syncAheadBytes` of new data. After a failed sync the file must be discarded: the kernel may have dropped
// the dirty pages, and the next sync would not report that.

import { mib } from '../../../base/units.js';
import type { OpenFile } from '../../../lib/log/file-system.js';

/** Bytes of a large blob written before a background sync starts. */
export const syncAheadBytes = 16 * mib;

export class SyncAhead {
  #unsyncedBytes = 0;
  #running: Promise<void> | undefined;
  #failure: { readonly reason: unknown } | undefined;

  constructor(private readonly file: OpenFile) {}

  /** Must be called after each write. Throws if an earlier sync has failed. */
  wrote(bytes: number): void {
    if (this.#failure !== undefined) throw this.#failure.reason;
    this.#unsyncedBytes += bytes;
    if (this.#running !== undefined || this.#unsyncedBytes < syncAheadBytes) return;
    this.#unsyncedBytes = 0;
    this.#running = this.file.sync().then(
      () => this.#end(undefined),
      (reason: unknown) => this.#end({ reason }),
    );
  }

  #end(failure: { readonly reason: unknown } | undefined): void {
    this.#running = undefined;
    this.#failure = failure;
  }

  /** Resolves when no sync is in flight, so that the file may be closed. Rejects if a sync has failed. */
  async finish(): Promise<void> {
    await this.#running;
    if (this.#failure !== undefined) throw this.#failure.reason;
  }
}
