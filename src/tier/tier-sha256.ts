// A tier's blobs by SHA-256. Each call carries the alias together with its blob. The first read of a whole blob checks
// the SHA-256 before its last bytes, and only then does the alias get a copy. A range relies on the upstream's alias.

import { Interruptible } from '../base/async/interruptible.js';
import { type BlobHash, type Digest, hashesEqual, toDigest } from '../base/digest.js';
import { assert, CairnError, damagedContent } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  NamedBlob,
  NamedBlobs,
  OpenOptions,
  StatOptions,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../base/store/blob-store.js';
import { isReadLookup } from '../base/store/readable-blobs.js';
import { storedRecord } from '../client/services/tier-client.js';
import { inRunsOf } from '../client/transport/wire.js';
import { digestBlob } from '../lib/blake3/hasher.js';
import {
  checkedSha256,
  emptySha256,
  findAliased,
  sha256Digest,
  sha256Refusal,
} from '../names/cache-key/sha256-store.js';
import { decodeTarget, isAlias } from '../names/cache-key/target.js';
import { EndCheck } from './end-check.js';
import type { TierKeyRecords } from './tier-key-records.js';
import { leavesLookupToWrite, type TierReads } from './tier-reads.js';
import type { TierBlobs } from './tier-store.js';
import { isUndecided, type Upstream, UpstreamAway } from './upstream.js';
import { leaderNameOf } from './value-lookups.js';

export interface TierSha256Deps {
  readonly upstream: Pick<Upstream, 'call' | 'failure'>;
  readonly store: TierBlobs;
  readonly reads: TierReads;
  readonly keyRecords: TierKeyRecords;
}

type Stats = (BlobStat | undefined)[];

export class TierSha256 implements NamedBlobs {
  readonly hashName = 'sha256';

  constructor(private readonly deps: TierSha256Deps) {}

  /** Returns the blob, if it has a copy. */
  async copyOf(sha256: BlobHash): Promise<Digest | undefined> {
    const blob = await this.deps.keyRecords.lastTarget(sha256);
    return blob && (await this.deps.reads.hasCopy(blob.hash)) ? blob : undefined;
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<Stats> {
    const { reads, keyRecords } = this.deps;
    const hasCopy = async (hash: BlobHash) => hashesEqual(hash, emptySha256) || (await this.copyOf(hash)) !== undefined;
    if (await leavesLookupToWrite(hashes, options, hasCopy)) return hashes.map(() => undefined);
    const stored = hashes.filter((hash) => !hashesEqual(hash, emptySha256));
    const runs = [...inRunsOf(stored, protocolLimits.keyRecordsInResponseCountMax)].map((run) =>
      this.#stat(run, options),
    );
    const fetching =
      options.willRead &&
      reads.batches.fetch(options.willRead, {
        hashName: 'sha256',
        hasCopy,
        read: async ({ storage }, digests) =>
          (await storage.readBatch(digests))
            .filter(({ length }) => length > 0)
            .map((bytes) => ({ digest: digestBlob(bytes), bytes })),
        async learn(blobs) {
          // The lookups show which of the blobs are git-lfs objects.
          await Promise.allSettled(runs);
          await keyRecords.keepVerified(
            blobs.map(({ digest, bytes }) => ({ sha256: sha256Digest(bytes).hash, blob: digest })),
          );
        },
      });
    const [, ...found] = await Promise.all([fetching, ...runs]);
    const stats = found.flat().values();
    return hashes.map((hash) => (hashesEqual(hash, emptySha256) ? { size: 0 } : stats.next().value));
  }

  async #stat(hashes: readonly BlobHash[], options: StatOptions): Promise<Stats> {
    const { upstream, keyRecords } = this.deps;
    const isRead = isReadLookup(options);
    // A write that began before the outage would take a local copy as proof that the upstream has the blob.
    const mayUseCopies = options.intent !== 'keep' || (upstream.failure !== undefined && !options.precedesWrite);
    const found = await upstream
      .call(({ tier }) => tier.readKeys(hashes, options))
      .catch((error: unknown) => {
        if (!isUndecided(error) || (error instanceof UpstreamAway && !mayUseCopies)) throw error;
      });
    if (!found || found.isCutOff) {
      return this.#statTargets(await findAliased(keyRecords, hashes, { provesAbsence: isRead }), options);
    }
    const { records, unleased } = found;
    // A blob that could not be leased may still exist.
    await keyRecords.learn(isRead ? records : records.filter(({ value }) => value !== undefined));
    const blobs = records.map(({ value }) => (value && isAlias(value) ? decodeTarget(value) : undefined));
    if (options.verifies) return this.#statTargets(blobs, options);
    return blobs.map(
      (blob, index) => blob && { size: blob.size, ...(unleased.includes(index) && { isUnleased: true }) },
    );
  }

  async #statTargets(blobs: readonly (Digest | undefined)[], options: StatOptions): Promise<Stats> {
    const hashes = blobs.flatMap((blob) => (blob ? [blob.hash] : []));
    const stats = (await this.deps.store.stat(hashes, { ...options, willRead: undefined })).values();
    return blobs.map((blob) => blob && stats.next().value);
  }

  async open(sha256: BlobHash, options: OpenOptions = {}): Promise<BlobHandle | undefined> {
    const { store, reads, keyRecords } = this.deps;
    const verified = await keyRecords.verifiedAlias(sha256);
    const { blob, arriving } = await this.#find(sha256, options);
    if (blob === undefined) return undefined;
    const leader = arriving ? undefined : reads.leaders.of(leaderNameOf('sha256', sha256));
    if (leader !== undefined && !(await reads.hasCopy(blob.hash))) await reads.leaders.waitBriefly(leader);
    const isVerified = verified !== undefined && hashesEqual(verified.hash, blob.hash);
    const handle = await store.open(blob.hash, { ...options, arriving });
    if (handle === undefined) return undefined;
    const digest = toDigest(sha256, handle.digest.size);
    if (digest.size === 0 && !isVerified) {
      await handle.close();
      throw damagedContent('the upstream maps a SHA-256 to the empty blob');
    }
    const check = isVerified ? undefined : new EndCheck(digest, 'sha256');
    const { localPath, willRead, pieceBytesMax } = handle;
    return {
      digest,
      localPath,
      willRead,
      pieceBytesMax,
      async read(range, scratch) {
        const bytes = await handle.read(range, scratch);
        if (check?.follows(range) && check.take(range, bytes)) await keyRecords.keepVerified([{ sha256, blob }]);
        return bytes;
      },
      close: () => handle.close(),
    };
  }

  async #find(sha256: BlobHash, { range }: OpenOptions) {
    const { reads, keyRecords } = this.deps;
    const copies = async () => [await this.copyOf(sha256)].flatMap((blob) => (blob ? [blob.hash] : []));
    const needsOnlyAlias =
      hashesEqual(sha256, emptySha256) || keyRecords.confirmedAlias(sha256) || (await this.copyOf(sha256));
    const found = needsOnlyAlias
      ? undefined
      : await reads.values.find({
          range,
          copies,
          name: leaderNameOf('sha256', sha256),
          request: { sha256 },
          // A miss must not remove the copy of a cache key whose record key is presented as a SHA-256.
          learn: (result) =>
            keyRecords.learn(result.record.length > 0 ? [{ ...storedRecord(result), key: sha256 }] : []),
        });
    if (found === undefined) return { blob: (await findAliased(keyRecords, [sha256], { provesAbsence: true }))[0] };
    const { result, arriving } = found;
    return { blob: result.record.length > 0 ? decodeTarget(result.record) : undefined, arriving };
  }

  async write(source: BlobSource, { expect, ...options }: WriteOptions = {}): Promise<WriteResult> {
    assert(expect !== undefined, 'a SHA-256 write requires an expected digest');
    const pieces = checkedSha256(new Interruptible(source instanceof Uint8Array ? onePiece(source) : source), expect);
    const size = expect.size ?? options.size;
    const result = await this.deps.store.write(pieces, { ...options, size, name: { hash: expect.hash } });
    return { ...result, digest: toDigest(expect.hash, result.digest.size) };
  }

  async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const refusals = blobs.map(sha256Refusal);
    const good = blobs.filter((_, index) => refusals[index] === undefined);
    const names = good.map(({ digest }) => ({ hash: digest.hash }));
    const renamed = good.map((blob) => ({ ...blob, digest: digestBlob(blob.bytes) }));
    const results = (await this.deps.store.writeMany(renamed, { ...options, names })).values();
    return blobs.map(({ digest }, index) => {
      const result = refusals[index] ?? results.next().value!;
      return result instanceof CairnError ? result : { ...result, digest };
    });
  }
}

async function* onePiece(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}
