// Reads a tier's blobs by BLAKE3. The upstream decides which blobs exist; a local copy only saves the transfer. Only the
// upstream can prove to a reader that a blob is absent: without it, the read of a blob that has no copy fails with
// `unavailable`.

import { SingleFlight } from '../base/async/single-flight.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, formatHash, hashesEqual, hashKey, toDigest } from '../base/digest.js';
import { damagedContent, errorCode } from '../base/errors.js';
import { tierLimits } from '../base/limits/tier.js';
import { boundedMap } from '../base/memory/bounded-map.js';
import { type ByteRange, coversBlob, fullRange } from '../base/range.js';
import type { BlobHandle, BlobStat, OpenOptions, StatOptions } from '../base/store/blob-store.js';
import { isReadLookup, withReadable } from '../base/store/readable-blobs.js';
import { protectionFields } from '../client/services/tier-client.js';
import { decodeTarget } from '../names/cache-key/target.js';
import { BatchDownloads } from './batch-downloads.js';
import { type CopyDeps, Downloads } from './downloads.js';
import { Leaders } from './leaders.js';
import { Recent } from './recent.js';
import { RemoteBlob, type RemoteBlobDeps } from './remote-blob.js';
import { type Upstream, UpstreamAway, UpstreamInconclusive } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';
import { leaderNameOf, ValueLookups } from './value-lookups.js';

export interface TierReadsDeps extends CopyDeps {
  readonly upstream: Pick<Upstream, 'call' | 'failure'>;
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
}

/** The store stack passes these on unchanged. */
export interface TierOpenOptions extends OpenOptions {
  /** The content that came with the caller's lookup of a key or an alias. */
  readonly arriving?: RemoteBlob | undefined;
}

const asRead: StatOptions = { intent: 'hold', protection: 'use' };

export class TierReads {
  /** Reads of existing blobs that found a local copy, that found none, and the bytes fetched for the latter. */
  readonly counts = { hits: 0, misses: 0, fetchedBytes: 0 };
  /** The lookups and batches that have requested whole blobs. After one has ended, its blobs have copies or downloads. */
  readonly leaders: Leaders;
  readonly values: ValueLookups;
  readonly batches: BatchDownloads;
  /** The sizes of the blobs that the upstream has just reported. */
  readonly #present: Recent<number>;
  /** Copies that were fetched for a batch, whose first read is no hit. */
  readonly #prefetched: Recent<true>;
  /** By blob, the bytes that have crossed the link as ranges. */
  readonly #rangeBytes = boundedMap<string, number>(tierLimits.upstreamResponsesCountMax);
  readonly #lookups = new SingleFlight<(BlobStat | undefined)[]>();
  readonly #downloads: Downloads;
  readonly #remote: RemoteBlobDeps;

  constructor(private readonly deps: TierReadsDeps) {
    this.leaders = new Leaders(deps.clock);
    const { counts, leaders } = this;
    this.#present = new Recent(deps.clock, tierLimits.upstreamPresenceMilliseconds);
    this.#prefetched = new Recent(deps.clock, tierLimits.upstreamPresenceMilliseconds);
    this.#downloads = new Downloads({ ...deps, counts });
    this.#remote = { ...deps, counts, downloads: this.#downloads, onRange: (...range) => this.#countRange(...range) };
    this.values = new ValueLookups(this.#remote, leaders);
    this.batches = new BatchDownloads({ ...deps, leaders, onFetched: (digest) => this.#countFetched(digest) });
  }

  #countFetched(digest: Digest): void {
    this.counts.fetchedBytes += digest.size;
    this.#prefetched.set(digest.hash, true);
    this.confirm(digest);
  }

  /** A copy pays once the ranges of a blob have cost as much as all of it. */
  #countRange(digest: Digest, bytes: number): void {
    const key = hashKey(digest.hash);
    const total = (this.#rangeBytes.peek(key) ?? 0) + bytes;
    this.#rangeBytes.set(key, total > digest.size ? 0 : total);
    if (total > digest.size) void this.#downloads.join(digest)?.leave();
  }

  /** Whether the blob has a copy, or is about to get one. */
  async hasCopy(hash: BlobHash): Promise<boolean> {
    return this.#downloads.has(hash) || (await this.deps.local.stat([hash]))[0] !== undefined;
  }

  isConfirmed(hash: BlobHash): boolean {
    return this.#present.get(hash) !== undefined;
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
    const hasCopy = (hash: BlobHash) => this.hasCopy(hash);
    if (await leavesLookupToWrite(hashes, options, hasCopy)) return hashes.map(() => undefined);
    const fetching =
      options.willRead &&
      this.batches.fetch(options.willRead, {
        hashName: 'blake3',
        hasCopy,
        read: async ({ batches }, digests) =>
          (await batches.readBatch(digests)).flatMap((bytes, index) =>
            bytes ? [{ digest: digests[index]!, bytes }] : [],
          ),
      });
    return (await Promise.all([this.#stat(hashes, options), fetching]))[0];
  }

  async #stat(hashes: readonly BlobHash[], { willRead, ...given }: StatOptions): Promise<(BlobStat | undefined)[]> {
    const { upstream, local } = this.deps;
    if (hashes.length === 0) return [];
    const options = willRead === undefined ? given : asRead;
    const wasAway = upstream.failure !== undefined && !options.precedesWrite;
    const { intent } = options;
    const isRead = isReadLookup(options);
    let stats: (BlobStat | undefined)[];
    try {
      stats = await upstream.call(async (link) => {
        if (!isRead || intent === undefined) return statOver(link, hashes, options);
        const [held, readable] = await Promise.all([statOver(link, hashes, options), statOver(link, hashes, {})]);
        return withReadable(hashes, held, async () => readable.filter((_, index) => held[index] === undefined));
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
    // A farther tier that is cut off reports its copies without a lease, and they must not replace a write either.
    return options.precedesWrite ? stats.map((stat) => (stat?.isUnleased ? undefined : stat)) : stats;
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    const { upstream, local } = this.deps;
    const mayRead = this.isConfirmed(hash) || upstream.failure instanceof UpstreamAway;
    const length = mayRead ? local.readNow?.(hash, target) : undefined;
    if (length !== undefined) this.#countCopyRead(hash);
    return length;
  }

  #countCopyRead(hash: BlobHash): void {
    this.counts[this.#prefetched.get(hash) ? 'misses' : 'hits']++;
    this.#prefetched.delete(hash);
  }

  async open(hash: BlobHash, options: TierOpenOptions = {}): Promise<BlobHandle | undefined> {
    const { upstream, local } = this.deps;
    const found = options.arriving ?? (await this.#find(hash, options));
    if (found === undefined) return undefined;
    const isArriving = found instanceof RemoteBlob;
    const leader = isArriving ? undefined : this.leaders.of(leaderNameOf('blake3', hash));
    if (leader !== undefined && !(await this.hasCopy(hash))) await this.leaders.waitBriefly(leader);
    // `stat` hides a copy that is known to be damaged, which a download then replaces.
    const copy = !isArriving && !this.#downloads.has(hash) && (await local.stat([hash]))[0] && (await local.open(hash));
    if (copy) {
      this.#countCopyRead(hash);
      return this.#withFallback(copy);
    }
    this.counts.misses++;
    const blob = isArriving ? found : new RemoteBlob(this.#remote, found);
    try {
      // Every store has the empty blob, and no read would check this one.
      if (blob.digest.size === 0) throw damagedContent(`the upstream reports ${formatHash(hash)} as empty`);
      if (!options.asSlice && coversBlob(options.range ?? fullRange, blob.digest.size)) await blob.begin();
      else if (upstream.failure !== undefined) throw upstream.failure;
      return blob;
    } catch (error) {
      await blob.close();
      if (errorCode(error) !== 'not_found') throw error;
      this.#present.delete(hash);
      return undefined;
    }
  }

  async #find(hash: BlobHash, { range, asSlice }: OpenOptions): Promise<RemoteBlob | Digest | undefined> {
    const size = this.#present.get(hash);
    if (size !== undefined) return toDigest(hash, size);
    const found = await this.values.find({
      range,
      asSlice,
      name: leaderNameOf('blake3', hash),
      request: { blake3: hash },
      copies: async () => ((await this.hasCopy(hash)) ? [hash] : []),
      learn: async ({ record }) => {
        if (record.length === 0) await this.forget([hash]);
        else if (hashesEqual(decodeTarget(record).hash, hash)) this.confirm(decodeTarget(record));
        else throw damagedContent(`the upstream sent another blob than ${formatHash(hash)}`);
      },
    });
    if (found !== undefined)
      return found.result.record.length === 0 ? undefined : (found.arriving ?? decodeTarget(found.result.record));
    const [stat] = await this.#lookups.run(hashKey(hash), () => this.#stat([hash], asRead));
    return stat && toDigest(hash, stat.size);
  }

  /** Reads the copy, and verified ranges from the upstream where the copy is damaged. */
  #withFallback(copy: BlobHandle): BlobHandle {
    const { digest, localPath, willRead } = copy;
    const fetch = async (error: unknown, range: ByteRange) => {
      if (errorCode(error) !== 'corrupt' && errorCode(error) !== 'storage') throw error;
      const remote = new RemoteBlob(this.#remote, digest);
      return remote.read(range).finally(() => remote.close());
    };
    return {
      digest,
      localPath,
      willRead,
      read: async (range, scratch) => copy.read(range, scratch).catch((error: unknown) => fetch(error, range)),
      close: () => copy.close(),
    };
  }

  close(): Promise<void> {
    return this.#downloads.close();
  }
}

/** Without a copy, the upstream probably lacks the blob too, and the write itself finds out if it does not. */
export async function leavesLookupToWrite(
  hashes: readonly BlobHash[],
  { precedesWrite }: StatOptions,
  hasCopy: (hash: BlobHash) => Promise<boolean>,
): Promise<boolean> {
  return precedesWrite === true && !(await Promise.all(hashes.map(hasCopy))).includes(true);
}

async function statOver(
  { blobs }: UpstreamLink,
  hashes: readonly BlobHash[],
  { intent, protection, copiesMin, verifies }: StatOptions,
): Promise<(BlobStat | undefined)[]> {
  const stats = await blobs.stat(hashes, {
    withoutParts: intent === 'keep',
    asParts: intent === 'hold',
    verifies,
    ...protectionFields(protection),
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
