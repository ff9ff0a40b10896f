// Counts what a command moves from now on, and reports how much deltas and compression have saved.

import type { Traffic } from '../../client/transport/connect-options.js';
import { formatBytes } from '../terminal/format.js';

/** The `transfer` field of JSON output. */
export interface TransferCounts extends Traffic {
  /** Bytes of content that deltas copied from a base, or that an interrupted download had left. */
  readonly reusedBytes: number;
}

export class TransferMeter {
  readonly #before: Traffic;
  #reusedBytes = 0;

  constructor(
    private readonly client: { traffic(): Traffic },
    private readonly direction: 'sent' | 'received',
  ) {
    this.#before = client.traffic();
  }

  readonly onReused = (bytes: number): void => {
    this.#reusedBytes += bytes;
  };

  counts(): TransferCounts {
    const { sentBytes, receivedBytes } = this.client.traffic();
    return {
      sentBytes: sentBytes - this.#before.sentBytes,
      receivedBytes: receivedBytes - this.#before.receivedBytes,
      reusedBytes: this.#reusedBytes,
    };
  }

  /** Whether at least a tenth of this much content did not have to travel. */
  hasSaved(contentBytes: number): boolean {
    return this.#movedBytes < 0.9 * contentBytes;
  }

  /** `95.4 MiB`, or `95.4 MiB: 31.2 KiB sent, 95.3 MiB of traffic saved`. */
  describe(contentBytes: number): string {
    if (!this.hasSaved(contentBytes)) return formatBytes(contentBytes);
    const [moved, saved] = [this.#movedBytes, contentBytes - this.#movedBytes].map(formatBytes);
    return `${formatBytes(contentBytes)}: ${moved} ${this.direction}, ${saved} of traffic saved`;
  }

  get #movedBytes(): number {
    return this.counts()[`${this.direction}Bytes`];
  }
}
