// Measures one direction of the link to a server, and decides whether compression would make transfers faster.
//
// The rate is the bytes moved, divided by the time in which a transfer was waiting for the link and the thread was idle.
// A client that is limited by its own CPU therefore sees a fast link. Only several consecutive samples change the
// decision, because a server that pauses once is not a slow link, and a buffer that absorbs a burst is not a fast one.

import { limits } from '../../base/limits.js';

export class LinkMeter {
  #isSlow = false;
  #hasSample = false;
  /** The number of consecutive slow samples, and of consecutive fast ones. */
  #slowCount = 0;
  #fastCount = 0;
  /** Grows, so that a link near the threshold does not make the client change its decision often. */
  #fastCountNeeded: number = limits.fastLinkSamplesCount.first;
  #waitingCount = 0;
  #idleAtLastEvent = 0;
  #sampleMilliseconds = 0;
  #sampleBytes = 0;

  /** `idleMilliseconds` returns the total idle time of the thread. */
  constructor(private readonly idleMilliseconds: () => number) {}

  get isSlow(): boolean {
    return this.#isSlow;
  }

  /** True if the link has been measured, and nothing suggests that it is slow. */
  get isFast(): boolean {
    return this.#hasSample && !this.#isSlow && this.#slowCount === 0;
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

  /** Records bytes that have crossed the link. */
  moved(bytes: number): void {
    this.#account();
    this.#sampleBytes += bytes;
    if (this.#sampleMilliseconds < limits.linkSampleMilliseconds && this.#sampleBytes < limits.linkSampleBytes) return;
    const rate = this.#sampleBytes / this.#sampleMilliseconds;
    this.#sampleBytes = this.#sampleMilliseconds = 0;
    this.#hasSample = true;
    this.#slowCount = rate < limits.slowLinkBytesPerMillisecond ? this.#slowCount + 1 : 0;
    this.#fastCount = rate > limits.linkSampleBytes / limits.linkSampleMilliseconds ? this.#fastCount + 1 : 0;
    if (this.#slowCount >= limits.slowLinkSamplesCount) this.#isSlow = true;
    if (!this.#isSlow || this.#fastCount < this.#fastCountNeeded) return;
    this.#isSlow = false;
    this.#fastCountNeeded = Math.min(2 * this.#fastCountNeeded, limits.fastLinkSamplesCount.most);
  }

  #account(): void {
    const idle = this.idleMilliseconds();
    if (this.#waitingCount > 0) this.#sampleMilliseconds += idle - this.#idleAtLastEvent;
    this.#idleAtLastEvent = idle;
  }
}
