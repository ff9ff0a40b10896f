// Runs transfers in the background, bounded by their bytes in flight and by their number.

import { TaskGroup } from '../../base/async/task-group.js';
import { mib } from '../../base/units.js';

/** Bytes in flight in a bulk transfer, and the most that one blob, file or batch counts for. */
const transfersInFlightBytesMax = 16 * mib;
const transferShareBytesMax = 4 * mib;

export class TransferGroup {
  readonly #tasks = new TaskGroup(transfersInFlightBytesMax);
  readonly #shareBytesMin: number;

  constructor(countMax: number) {
    this.#shareBytesMin = Math.floor(transfersInFlightBytesMax / countMax);
  }

  /** Like `TaskGroup.start`. A batch omits `bytes` and takes the largest share, since each of its items has a cost. */
  start(transfer: () => Promise<void>, bytes: number = transferShareBytesMax): Promise<void> {
    return this.#tasks.start(transfer, Math.max(this.#shareBytesMin, Math.min(bytes, transferShareBytesMax)));
  }

  drain(): Promise<void> {
    return this.#tasks.drain();
  }
}
