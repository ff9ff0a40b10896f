// A congestion window for the writes of a save. Sockets and proxies buffer megabytes, so on a slow link only a response shows
// progress. The window keeps the responses a few seconds apart. On a fast link, the first response opens it.

import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { kib } from '../../base/units.js';

const windowBytesMin = 256 * kib;
/** The window grows to what the link carries in this time. That leaves room for content that compresses less. */
const windowMilliseconds = 3000;
/** A write that takes longer shrinks the window. */
const writeMillisecondsMax = 10_000;

export class UploadWindow {
  /** The limit of a write, and of the writes in flight, which the last one may exceed. */
  #bytes = windowBytesMin;
  readonly #queue = new Semaphore(1);
  readonly #inFlight = new Set<Promise<void>>();
  #startedBytes = 0;
  #endedBytes = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /** Passes all blobs to `write`, in as many parts as the window requires. */
  async send<T extends { readonly bytes: Uint8Array }>(
    blobs: readonly T[],
    write: (part: T[]) => Promise<void>,
  ): Promise<void> {
    for (const rest = [...blobs]; rest.length > 0;) {
      const { writing } = await this.#queue.run(async () => {
        while (this.#startedBytes - this.#endedBytes >= this.#bytes) await Promise.race(this.#inFlight);
        let [count, bytes] = [0, 0];
        while (count < rest.length && bytes < this.#bytes) bytes += rest[count++]!.bytes.length;
        return { writing: this.#measure(write(rest.splice(0, count)), bytes) };
      });
      await writing;
    }
  }

  #measure(write: Promise<void>, bytes: number): Promise<void> {
    const [startedAt, endedBefore] = [this.clock.monotonic(), this.#endedBytes];
    this.#startedBytes += bytes;
    // A failed write stays in flight, and so fails the writes that wait.
    const writing = write.then(() => {
      this.#inFlight.delete(writing);
      this.#endedBytes += bytes;
      const milliseconds = this.clock.monotonic() - startedAt;
      const carriedBytes = ((this.#endedBytes - endedBefore) * windowMilliseconds) / Math.max(1, milliseconds);
      this.#bytes = Math.max(carriedBytes, milliseconds > writeMillisecondsMax ? windowBytesMin : this.#bytes);
    });
    this.#inFlight.add(writing);
    return writing;
  }
}
