// Decides which new blobs of a cache get a sketch. A sketch reads and hashes its blob again, which is wasted in a cache
// whose blobs share no chunks. So the sample shrinks while no sketch finds a relative, and is complete again after a find.

import { savingsLimits } from '../base/limits/savings.js';

export class SketchBackoff {
  /** Since the last find. */
  #sketchedCount = 0;
  #skippedCount = 0;

  /** Whether to sketch the next blob. */
  admits(): boolean {
    const halvings = Math.floor(this.#sketchedCount / savingsLimits.sketchesPerHalvingCount);
    if (++this.#skippedCount < Math.min(2 ** halvings, savingsLimits.sketchStrideMax)) return false;
    this.#skippedCount = 0;
    this.#sketchedCount++;
    return true;
  }

  onShared(): void {
    this.#sketchedCount = 0;
  }
}
