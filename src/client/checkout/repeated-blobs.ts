// Reads the small blobs of a checkout, and keeps those that several files have, so that each travels once.

import { type Digest, digestKey } from '../../base/digest.js';
import { mib } from '../../base/units.js';

/** Memory for such blobs. Further ones travel once for each batch. */
const keptBytesMax = 64 * mib;

type Read = (digests: readonly Digest[]) => Promise<(Uint8Array | undefined)[]>;

export class RepeatedBlobs {
  /** Undefined if the read has failed. */
  readonly #kept = new Map<string, Promise<Uint8Array | undefined>>();
  #keptBytes = 0;

  constructor(
    private readonly fetch: Read,
    private readonly isRepeated: (digest: Digest) => boolean,
  ) {}

  readonly read: Read = async (digests) => {
    const earlier = digests.map((digest) => (this.isRepeated(digest) ? this.#kept.get(digestKey(digest)) : undefined));
    const wanted = digests.filter((_, index) => earlier[index] === undefined);
    const fetching = this.fetch(wanted);
    for (const [index, digest] of wanted.entries()) {
      if (!this.isRepeated(digest) || this.#keptBytes + digest.size > keptBytesMax) continue;
      this.#keptBytes += digest.size;
      // A view would keep its whole response in memory.
      const copy = fetching.then((blobs) => blobs[index] && new Uint8Array(blobs[index])).catch(() => undefined);
      this.#kept.set(digestKey(digest), copy);
    }
    const fetched = (await fetching).values();
    const blobs: (Uint8Array | undefined)[] = [];
    for (const [index, kept] of earlier.entries()) {
      blobs.push(
        kept === undefined ? fetched.next().value : ((await kept) ?? (await this.fetch([digests[index]!]))[0]),
      );
    }
    return blobs;
  };
}
