// Finds the chunks of blobs for `SplitBlob`, in bounded time. A blob that is stored whole is converted in the background,
// whether or not the caller stays, and the caller waits only for a small one.

import { Semaphore } from '../base/async/semaphore.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { mib } from '../base/units.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';

/** How long a split waits for a blob's chunks, and the largest blob whose conversion it waits for. */
export const splitMillisecondsMax = 20_000;
export const awaitedSplitBytesMax = 8 * mib;
/** Conversions that splits have requested, of small and of large blobs each, and the small ones that run concurrently. */
export const pendingSplitsCountMax = 64;
const awaitedSplitsConcurrencyMax = 4;

export interface SplitsDeps {
  readonly clock: Clock;
  find(hash: BlobHash): Promise<Manifest | undefined>;
  convert(hash: BlobHash): Promise<void>;
  onFailed(error: unknown): void;
}

export class Splits {
  readonly #small = { slots: new Semaphore(awaitedSplitsConcurrencyMax), pending: new Map<string, Promise<void>>() };
  readonly #large = { slots: new Semaphore(1), pending: new Map<string, Promise<void>>() };

  constructor(private readonly deps: SplitsDeps) {}

  /** Returns a manifest of the blob whose chunks exist, or undefined if there is none in time. */
  split(digest: Digest): Promise<Manifest | undefined> {
    return new Promise((resolve, reject) => {
      const cancel = this.deps.clock.after(splitMillisecondsMax, () => resolve(undefined));
      this.#findOrConvert(digest).finally(cancel).then(resolve, reject);
    });
  }

  async #findOrConvert({ hash, size }: Digest): Promise<Manifest | undefined> {
    const { find, convert, onFailed } = this.deps;
    const known = await find(hash);
    if (known !== undefined) return known;
    const isSmall = size <= awaitedSplitBytesMax;
    const { slots, pending } = isSmall ? this.#small : this.#large;
    const key = hashKey(hash);
    if (!pending.has(key)) {
      if (pending.size >= pendingSplitsCountMax) return undefined;
      const converting = slots.run(() => convert(hash)).catch(onFailed);
      pending.set(
        key,
        converting.finally(() => pending.delete(key)),
      );
    }
    if (!isSmall) return undefined;
    await pending.get(key);
    return find(hash);
  }

  /** Resolves when the conversions that are pending now have ended. */
  async settled(): Promise<void> {
    await Promise.all([...this.#small.pending.values(), ...this.#large.pending.values()]);
  }
}
