// Whether the store still takes writes. After a failed sync nobody knows what the disk holds, and a second sync says nothing
// about it: the system may have forgotten what it could not write. So all writes are refused until the store is opened again.

import { CairnError, errorCode } from '../../base/errors.js';

export class SyncFailure {
  readonly #onSet: (error: CairnError) => void;
  #error: CairnError | undefined;

  /** `onSet` is called once. */
  constructor(onSet: (error: CairnError) => void) {
    this.#onSet = onSet;
  }

  get isSet(): boolean {
    return this.#error !== undefined;
  }

  /** The first cause stays. */
  set(cause: unknown): void {
    if (this.#error !== undefined) return;
    this.#error = new CairnError('storage', 'the disk failed to make data durable; writes are refused', { cause });
    this.#onSet(this.#error);
  }

  refuseWrites(): void {
    if (this.#error !== undefined) throw this.#error;
  }

  /**
   * Runs `sync`, which makes data durable. If it fails, the store takes no
   * more writes, unless the error is `overloaded`: then nothing was tried.
   */
  async guard(sync: () => Promise<void>): Promise<void> {
    this.refuseWrites();
    try {
      await sync();
    } catch (cause) {
      if (errorCode(cause) === 'overloaded') throw cause;
      this.set(cause);
      this.refuseWrites();
    }
  }
}
