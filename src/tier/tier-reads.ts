// Reads a tier's blobs. The upstream decides which blobs exist; a local copy only saves the transfer. The first reader
// of a blob fetches all of it into the local store, which verifies it, and concurrent readers wait for that fetch. A
// blob that the local store cannot take is read from the upstream in verified ranges. Only the upstream can prove to a
// reader that a blob is absent: without it, the read of a blob that has no copy fails with `unavailable`.

import { Semaphore } from '../base/async/semaphore.js';
import { SingleFlight } from '../base/async/single-flight.js';
import type { BlobHandle, BlobStat, BlobStore, StatOptions } from '../base/blob-store.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, hashKey, toDigest } from '../base/digest.js';
import { assert, errorCode } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { isReadLookup, withReadable } from '../base/readable-blobs.js';
import { Recent } from './recent.js';
import type { UnverifiedAliases } from './unverified-aliases.js';
import { type Upstream, UpstreamAway, UpstreamInconclusive } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';

export interface TierReadsDeps {
  readonly upstream: Pick<Upstream, 'call' | 'failure'>;
  readonly local: BlobStore;
  readonly aliases: Pick<UnverifiedAliases, 'of' | 'verify'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Larger blobs get no local copy. */
  readonly copyBytesMax: number;
  /** A local copy could not be written or removed. The request succeeds anyway. */
  onLocalFailure(error: unknown): void;
}

export class TierReads {
  /** Reads of existing blobs that found a local copy, that found none, and the bytes fetched for the latter. */
  readonly counts = { hits: 0, misses: 0, fetchedBytes: 0 };
  /** The sizes of the blobs that the upstream has just reported. */
  readonly #present: Recent<number>;
  readonly #lookups = new SingleFlight<(BlobStat | undefined)[]>();
  readonly #fetches = new SingleFlight<void>();
  readonly #downloads = new Semaphore(limits.upstreamFetchesCountMax);

  constructor(private readonly deps: TierReadsDeps) {
    this.#present = new Recent(deps.clock, limits.upstreamPresenceMilliseconds);
  }

  /** Records that the upstream has just reported or stored this blob. */
  confirm({ hash, size }: Digest): void {
    this.#present.set(hash, size);
  }

  /** Removes the copies of blobs that the upstream no longer has, so that an outage does not bring them back. */
  async forget(hashes: readonly BlobHash[]): Promise<void> {
    const { local, onLocalFailure } = this.deps;
    for (const hash of hashes) this.#present.delete(hash);
    const stats = await local.stat(hashes);
    const copied = hashes.filter((_, index) => stats[index] !== undefined);
    if (copied.length > 0) await local.delete(copied).catch(onLocalFailure);
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    const { upstream, local } = this.deps;
    if (hashes.length === 0) return [];
    const wasAway = upstream.failure !== undefined;
    const { intent } = options;
    const isRead = isReadLookup(options);
    let stats: (BlobStat | undefined)[];
    try {
      stats = await upstream.call(async (link) => {
        const found = await statOver(link, hashes, options);
        return isRead && intent ? withReadable(hashes, found, (some) => statOver(link, some, {})) : found;
      });
    } catch (error) {
      // A write that began before the outage would take a local copy as proof that the upstream has the blob.
      const isAway = error instanceof UpstreamAway && (intent !== 'keep' || wasAway);
      if (!isAway && !(error instanceof UpstreamInconclusive && isRead)) throw error;
      const copies = await local.stat(hashes);
      if (isRead && copies.includes(undefined)) throw error;
      return copies.map((stat) => stat && { ...stat, ...(intent && { isUnleased: true }) });
    }
    for (const [index, hash] of hashes.entries()) {
      const stat = stats[index];
      if (stat === undefined) this.#present.delete(hash);
      else if (intent !== undefined) this.#present.set(hash, stat.size);
    }
    if (isRead) await this.forget(hashes.filter((_, index) => stats[index] === undefined));
    return stats;
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    const { upstream, local, aliases } = this.deps;
    const mayRead = this.#present.get(hash) !== undefined || upstream.failure instanceof UpstreamAway;
    const length = mayRead && aliases.of(hash).length === 0 ? local.readNow?.(hash, target) : undefined;
    if (length !== undefined) this.counts.hits++;
    return length;
  }

  async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    const { aliases } = this.deps;
    const claims = aliases.of(hash);
    const size =
      this.#present.get(hash) ??
      (await this.#lookups.run(hashKey(hash), () => this.stat([hash], { intent: 'hold', protection: 'use' })))[0]?.size;
    if (size === undefined) return undefined;
    let handle: BlobHandle | undefined;
    try {
      handle = await this.#open(toDigest(hash, size));
      await aliases.verify(handle, claims);
      return handle;
    } catch (error) {
      await handle?.close();
      if (errorCode(error) !== 'not_found') throw error;
      this.#present.delete(hash);
      return undefined;
    }
  }

  async #open(digest: Digest): Promise<BlobHandle> {
    const { upstream, copyBytesMax } = this.deps;
    let copy = await this.#openCopy(digest.hash);
    this.counts[copy === undefined ? 'misses' : 'hits']++;
    if (copy === undefined && upstream.failure !== undefined) throw upstream.failure;
    if (copy === undefined && digest.size <= copyBytesMax) {
      await this.#fetches.run(hashKey(digest.hash), () => this.#fetch(digest));
      copy = await this.#openCopy(digest.hash);
    }
    return this.#handleOf(digest, copy);
  }

  /** `stat` hides a copy that is known to be damaged, which the fetch then replaces. */
  async #openCopy(hash: BlobHash): Promise<BlobHandle | undefined> {
    const { local } = this.deps;
    return (await local.stat([hash]))[0] && local.open(hash);
  }

  /** Rejects only for a failure of the upstream. The fetch continues if its readers leave, since they may retry. */
  async #fetch(digest: Digest): Promise<void> {
    const { upstream, local, onLocalFailure } = this.deps;
    // Another fetch may have ended since the caller's lookup.
    if ((await local.stat([digest.hash]))[0] !== undefined) return;
    const { counts } = this;
    const download = () =>
      upstream.call(async ({ blobs }, signal) => {
        let failure: unknown;
        async function* pieces() {
          try {
            for await (const piece of blobs.get(digest, { signal })) {
              counts.fetchedBytes += piece.length;
              yield piece;
            }
          } catch (error) {
            failure = error;
            throw error;
          }
        }
        await local.write(pieces(), { expect: digest }).catch((error: unknown) => {
          if (failure !== undefined) throw failure;
          onLocalFailure(error);
        });
      });
    // Small blobs, such as action results, must not wait behind large ones.
    await (digest.size <= limits.batchedBlobBytesMax ? download() : this.#downloads.run(download));
  }

  /** Reads the copy, and the upstream where the copy is missing or damaged. */
  #handleOf(digest: Digest, copy: BlobHandle | undefined): BlobHandle {
    let isOpen = true;
    return {
      digest,
      localPath: copy?.localPath,
      read: async (range, scratch) => {
        const { start, end } = range;
        const length = end - start;
        assert(isOpen && start >= 0 && length >= 0 && end <= digest.size, 'reads use an open handle, inside the blob');
        assert(length <= limits.readBytesMax, 'reads are at most readBytesMax long');
        try {
          if (copy !== undefined) return await copy.read(range, scratch);
        } catch (error) {
          if (errorCode(error) !== 'corrupt' && errorCode(error) !== 'storage') throw error;
        }
        if (length === 0) return new Uint8Array(0);
        const bytes = await this.deps.upstream.call(({ blobs }, signal) =>
          blobs.bytes(digest, { start, length, verify: true, signal }),
        );
        this.counts.fetchedBytes += length;
        return bytes;
      },
      async close() {
        isOpen = false;
        await copy?.close();
      },
    };
  }
}

async function statOver(
  { blobs }: UpstreamLink,
  hashes: readonly BlobHash[],
  { intent, protection, copiesMin }: StatOptions,
): Promise<(BlobStat | undefined)[]> {
  const stats = await blobs.stat(hashes, {
    withoutParts: intent === 'keep',
    asParts: intent === 'hold',
    asReader: protection === 'reader',
    asUse: protection === 'use' || protection === 'none',
  });
  const digests = hashes.flatMap((hash, index) => (stats[index] ? [toDigest(hash, stats[index].size)] : []));
  const scarce = copiesMin === undefined ? [] : await blobs.missing(digests, { copiesMin, asParts: intent !== 'keep' });
  const hidden = new Set(scarce.map(({ hash }) => hashKey(hash)));
  return stats.map((stat, index) =>
    stat && !hidden.has(hashKey(hashes[index]!))
      ? { size: stat.size, ...(stat.isUnleased && { isUnleased: true }) }
      : undefined,
  );
}
