// Key records in a worker thread: reads are local, and writes go to the main thread.

import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { type KeyRecord, type KeyRecordStore, writeMissing } from '../../../base/key-record-store.js';
import { limits } from '../../../base/limits.js';
import type { BlobLocator } from '../files/open-blob.js';
import type { MainThreadStore } from '../main-thread-store.js';
import { KeyRecordReader } from './key-record-reader.js';
import { RecentKeyRecords } from './recent-key-records.js';

export interface SharedKeyRecordsDeps {
  /** Must also find the rows of key records. */
  readonly locator: BlobLocator;
  readonly mainThread: Pick<MainThreadStore, 'writeNotes' | 'keyRecordWritten'>;
  readonly clock: Pick<Clock, 'after'>;
}

export class SharedKeyRecords implements KeyRecordStore {
  readonly #reader: KeyRecordReader;

  constructor(private readonly deps: SharedKeyRecordsDeps) {
    this.#reader = new KeyRecordReader(deps.locator, new RecentKeyRecords());
  }

  read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    return this.#reader.read(keys);
  }

  write(keyRecords: readonly KeyRecord[]): Promise<void> {
    return this.deps.mainThread.writeNotes(keyRecords);
  }

  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return writeMissing(this, keyRecords);
  }

  /** Delays the call to the main thread, since most waiters cancel before then. */
  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    const { mainThread, clock } = this.deps;
    return new Promise((resolve, reject) => {
      const cancel = clock.after(limits.sharedStoredPollMilliseconds, () =>
        mainThread.keyRecordWritten(key, signal).then(resolve, reject),
      );
      const end = () => {
        cancel();
        resolve();
      };
      signal.addEventListener('abort', end, { once: true });
      if (signal.aborted) end();
    });
  }
}
