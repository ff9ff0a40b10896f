// Makes a store refuse writes after a failed sync, until it is reopened. The disk's contents are then unknown, and a
// successful retry proves nothing, since the kernel may have dropped the dirty pages. The same holds once its files are displaced.

import { CairnError, errorCode } from '../../base/errors.js';
import { isAbsent } from '../../lib/log/remaking-directory.js';

export class SyncFailure {
  #error: CairnError | undefined;

  /** `onSet` is called once. */
  constructor(private readonly onSet: (error: CairnError) => void) {}

  get isSet(): boolean {
    return this.#error !== undefined;
  }

  /** Keeps only the first cause. */
  set(cause: unknown): void {
    if (this.#error !== undefined) return;
    this.#error = new CairnError('storage', 'the disk failed to make data durable; writes are refused', { cause });
    this.onSet(this.#error);
  }

  /** Like `set`, for a failure that the caller reports. */
  refuseWith(error: CairnError): void {
    this.#error ??= error;
  }

  refuseWrites(): void {
    if (this.#error !== undefined) throw this.#error;
  }

  /** Runs `sync`. A failure makes the store refuse writes, unless no sync was tried for lack of a descriptor or of the path. */
  async guard(sync: () => Promise<void>): Promise<void> {
    this.refuseWrites();
    try {
      await sync();
    } catch (cause) {
      if (errorCode(cause) === 'overloaded' || isAbsent(cause)) throw cause;
      this.set(cause);
      this.refuseWrites();
    }
  }
}
