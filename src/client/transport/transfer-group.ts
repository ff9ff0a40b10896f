// Runs transfers in the background, bounded by their bytes in flight and by their number.

import { TaskGroup } from '../../base/async/task-group.js';
import { limits } from '../../base/limits.js';

export class TransferGroup {
  readonly #tasks = new TaskGroup(limits.transfersInFlightBytesMax);
  readonly #shareBytesMin: number;

  constructor(countMax: number) {
    this.#shareBytesMin = Math.floor(limits.transfersInFlightBytesMax / countMax);
  }

  /** Like `TaskGroup.start`. A batch omits `bytes` and takes the largest share, since each of its items has a cost. */
  start(transfer: () => Promise<void>, bytes: number = limits.transferShareBytesMax): Promise<void> {
    return this.#tasks.start(transfer, Math.max(this.#shareBytesMin, Math.min(bytes, limits.transferShareBytesMax)));
  }

  drain(): Promise<void> {
    return this.#tasks.drain();
  }
}
