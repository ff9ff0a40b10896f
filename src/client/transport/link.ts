// What a client knows about its link to one server: the speed of each direction, and the bytes moved so far.
// All connections to that server share one `Link`.

import { CairnError } from '../../base/errors.js';
import { idleMilliseconds } from '../../base/node/idle-time.js';
import { kib, mib } from '../../base/units.js';
import { type CompressionMode, compressionModes, type Traffic } from './connect-options.js';
import { LinkMeter } from './link-meter.js';

/** A transfer restarts to change compression only if this much remains, and it repeats no more than that. */
const restartRemainingBytesMin = 256 * kib;
const restartRepeatedBytesMax = 8 * mib;

export class Link implements Traffic {
  readonly #mode: CompressionMode;
  /** While it is positive, `auto` means `always`. */
  compressingCount = 0;
  readonly up = new LinkMeter(idleMilliseconds);
  readonly down = new LinkMeter(idleMilliseconds);
  /** Once it is set, no part of a file serves as a probe. */
  hasFailedProbe = false;
  sentBytes = 0;
  receivedBytes = 0;

  /** Takes the `compression` option. Throws `invalid_argument` for an unknown value. */
  constructor(compression: CompressionMode | boolean | undefined) {
    const mode = compression ?? true;
    this.#mode = mode === true ? 'auto' : mode === false ? 'never' : mode;
    if (compressionModes.includes(this.mode)) return;
    throw new CairnError('invalid_argument', `compression must be auto, always or never, not ${JSON.stringify(mode)}`);
  }

  get mode(): CompressionMode {
    return this.#mode === 'auto' && this.compressingCount > 0 ? 'always' : this.#mode;
  }

  get compressesRequests(): boolean {
    return this.#compresses(this.up);
  }

  /** True while a sender should send little at a time, and wait for each acknowledgment. */
  get probesRequests(): boolean {
    return this.mode === 'auto' && this.up.isProbing;
  }

  get compressesResponses(): boolean {
    return this.#compresses(this.down);
  }

  #compresses(direction: LinkMeter): boolean {
    return this.mode === 'auto' ? direction.isSlow : this.mode === 'always';
  }
}

export function totalTraffic(links: readonly Traffic[]): Traffic {
  return {
    sentBytes: links.reduce((sum, link) => sum + link.sentBytes, 0),
    receivedBytes: links.reduce((sum, link) => sum + link.receivedBytes, 0),
  };
}

/** Whether a transfer gains by restarting with another compression, although it then moves `repeatedBytes` again. */
export function isWorthRestarting(repeatedBytes: number, remainingBytes: number): boolean {
  const remainingBytesMin = Math.max(repeatedBytes, restartRemainingBytesMin);
  return repeatedBytes <= restartRepeatedBytesMax && remainingBytes >= remainingBytesMin;
}
