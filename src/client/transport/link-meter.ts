// Measures one direction of the link to a server, and decides whether compression would make transfers faster.
//
// The rate is the bytes moved, divided by the time in which a transfer was waiting for the link and the thread was idle.
// A client that is limited by its own CPU therefore sees a fast link. Only a series of samples changes the
// decision, because a server that pauses once is not a slow link, and a buffer that absorbs a burst is not a fast one.
//
// The meter starts with a probe, and probes again before it calls a slow link fast. During a probe, a sender should
// report only bytes that the server has acknowledged. That costs a round trip for each piece, so a link with late
// acknowledgments is probed again only after more fast bytes than a flow-control window can absorb.

import { connectionLimits } from '../../base/limits/connection.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { kib, mib } from '../../base/units.js';

/** A measurement ends after this much waiting, or after `linkSampleBytes`. */
export const linkSampleMilliseconds = 10;
/** A measurement below this rate, about 300 Mbit/s, is slow. */
const slowLinkBytesPerMillisecond = 36 * kib;
/** A client compresses after this many slow measurements, or that many if it has found the link fast. */
export const slowLinkSamplesCount = 4;
const slowedLinkSamplesCount = 16;
/** It probes the link again after this many consecutive fast measurements. The count doubles each time. */
const fastLinkSamplesCount = { first: 2, most: 64 } as const;
/** Fewest fast measurements between probes if acknowledgments were late. They span more than `streamWindowBytesMax`. */
const distantLinkSamplesCount = 24;
/** A probe finds a link fast once this much has crossed it, and the last measurement was not slow. */
const linkProbeBytes = mib;

export class LinkMeter {
  #isSlow = false;
  /** The bytes that the current probe has seen. Undefined between probes. */
  #probedBytes: number | undefined = 0;
  /** A slow sample adds one, a fast one resets it, and one in between subtracts one. */
  #slowCount = 0;
  /** The number of consecutive fast samples. */
  #fastCount = 0;
  #slowCountNeeded: number = slowLinkSamplesCount;
  /** Grows, so that a link near the threshold does not make the client change its decision often. */
  #fastCountNeeded: number = fastLinkSamplesCount.first;
  /** Positive if acknowledgments have, on average, taken longer than a sample. */
  #latenessMilliseconds = 0;
  #waitingCount = 0;
  #idleAtLastEvent = 0;
  #sampleMilliseconds = 0;
  #sampleBytes = 0;

  /** `idleMilliseconds` returns the total idle time of the thread. */
  constructor(private readonly idleMilliseconds: () => number) {}

  get isSlow(): boolean {
    return this.#isSlow;
  }

  get isProbing(): boolean {
    return this.#probedBytes !== undefined;
  }

  /** True if the link has been probed, and nothing suggests that it is slow. */
  get isFast(): boolean {
    return !this.isProbing && !this.#isSlow && this.#slowCount === 0;
  }

  /** True if the latest samples of a probe were slow, but are too few for a decision. */
  get seemsSlow(): boolean {
    return this.isProbing && !this.#isSlow && this.#slowCount > 0;
  }

  /** Call when a transfer begins to wait for the link. Transfers may wait concurrently. */
  beginWait(): void {
    this.#account();
    this.#waitingCount++;
  }

  endWait(): void {
    this.#account();
    this.#waitingCount--;
  }

  /** Records bytes that have crossed the link. Acknowledged bytes end a sample, since no buffer can have absorbed them. */
  moved(bytes: number, areAcknowledged = false): void {
    this.#account();
    this.#sampleBytes += bytes;
    const bytesMax = areAcknowledged ? connectionLimits.streamWindowBytes : transferLimits.linkSampleBytes;
    if (this.#sampleMilliseconds < linkSampleMilliseconds && this.#sampleBytes < bytesMax) return;
    if (areAcknowledged) this.#latenessMilliseconds += this.#sampleMilliseconds - linkSampleMilliseconds;
    this.#record(this.#sampleBytes, this.#sampleMilliseconds);
    this.#sampleBytes = this.#sampleMilliseconds = 0;
  }

  /** Records a whole transfer whose time on the link is known. It is spread evenly over the samples that it spans. */
  transferred(bytes: number, milliseconds: number): void {
    const spanned = Math.max(milliseconds / linkSampleMilliseconds, bytes / transferLimits.linkSampleBytes);
    const count = Math.max(1, Math.min(Math.round(spanned), fastLinkSamplesCount.most));
    // A transfer that starts a probe must not also conclude it.
    const wasProbing = this.isProbing;
    for (let index = 0; index < count && (wasProbing || !this.isProbing); index++) {
      this.#record(bytes / count, milliseconds / count);
    }
  }

  #account(): void {
    const idle = this.idleMilliseconds();
    if (this.#waitingCount > 0) this.#sampleMilliseconds += idle - this.#idleAtLastEvent;
    this.#idleAtLastEvent = idle;
  }

  #record(bytes: number, milliseconds: number): void {
    const rate = bytes / milliseconds;
    const isFast = rate > transferLimits.linkSampleBytes / linkSampleMilliseconds;
    const change = rate < slowLinkBytesPerMillisecond ? 1 : -1;
    this.#slowCount = isFast ? 0 : Math.max(0, Math.min(this.#slowCount + change, this.#slowCountNeeded));
    this.#fastCount = isFast ? this.#fastCount + 1 : 0;
    if (this.#probedBytes !== undefined) this.#probedBytes += bytes;
    if (this.#slowCount >= this.#slowCountNeeded) {
      this.#slowCountNeeded = slowLinkSamplesCount;
      this.#isSlow = true;
      this.#probedBytes = undefined;
    } else if (this.#probedBytes !== undefined) {
      if (this.#probedBytes < linkProbeBytes || this.#slowCount > 0) return;
      this.#isSlow = false;
      this.#slowCountNeeded = slowedLinkSamplesCount;
      this.#probedBytes = undefined;
    } else if (this.#isSlow && this.#fastCount >= this.#fastCountNeeded) {
      if (this.#latenessMilliseconds > 0 && this.#fastCount < distantLinkSamplesCount) return;
      this.#probedBytes = this.#latenessMilliseconds = 0;
      this.#fastCountNeeded = Math.min(2 * this.#fastCountNeeded, fastLinkSamplesCount.most);
    }
  }
}
