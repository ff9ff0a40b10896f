// The budget per event loop turn that all compression and decompression of transfers in a thread share.

import { transferLimits } from '../../base/limits/transfer.js';
import { TurnBudget } from '../../base/node/turn-budget.js';

const budget = new TurnBudget(transferLimits.zstdTurnBytes);

/** Call before each step, with its uncompressed size. Returns a promise if the step must wait for a later turn. */
export function takeTurn(bytes: number): Promise<void> | undefined {
  return budget.take(Math.max(bytes, transferLimits.zstdStepBytesMin));
}
