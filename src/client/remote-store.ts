// A `BlobStore` backed by a server, through a `CairnClient`. It differs from a local store in two ways:
//   - an open handle does not keep a deleted blob readable: further reads throw `not_found`;
//   - responses do not report durability, so the caller supplies the server's guarantee in `durability`.

import { InFlight } from '../base/async/in-flight.js';
import { targetFor } from '../base/bytes.js';
import { type BlobHash, type Digest, toDigest } from '../base/digest.js';
import { assert, CairnError } from '../base/errors.js';
import { clientLimits } from '../base/limits/client.js';
import { storeLimits } from '../base/limits/store.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  Durability,
  ListOptions,
  NamedBlob,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../base/store/blob-store.js';
import { storeUsage } from '../base/store/blob-store.js';
import type { ReplicaStatOptions } from '../base/store/replica-store.js';
import { writeEach } from '../base/store/write-each.js';
import type { CairnClient } from './cairn-client.js';
import { freedAfterUse } from './local/freed-after-use.js';

export interface RemoteStoreDeps {
  /** Closed with the store. */
  readonly client: CairnClient;
  /** The server's guarantee for an acknowledged write. */
  readonly durability: Durability;
}

/** What a `Stat` request carries of these options. */
export function statFlagsOf({
  intent,
  reliedOn,
  withoutChunks,
  protection,
  precedesWrite,
  verifies,
}: ReplicaStatOptions) {
  return {
    withoutParts: intent === 'keep',
    asParts: intent === 'hold',
    reliedOn,
    withoutChunks,
    precedesWrite,
    verifies,
    asUse: protection === 'use',
  };
}

export class RemoteStore implements BlobStore {
  readonly #client: CairnClient;
  readonly #durability: Durability;
  readonly #writes = new InFlight();
  #closed = false;

  constructor({ client, durability }: RemoteStoreDeps) {
    this.#client = client;
    this.#durability = durability;
  }

  async stat(hashes: readonly BlobHash[], options: ReplicaStatOptions = {}): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    return this.#client.stat(hashes, statFlagsOf(options));
  }

  async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#refuseWhenClosed();
    const [found] = await this.#client.stat([hash]);
    if (found === undefined) return undefined;
    const digest = toDigest(hash, found.size);
    let open = true;
    return {
      digest,
      localPath: undefined,
      read: async ({ start, end }, scratch) => {
        assert(
          open && start >= 0 && start <= end && end <= digest.size,
          'reads use an open handle and stay inside the blob',
        );
        assert(end - start <= storeLimits.readBytesMax, 'reads are at most readBytesMax long');
        this.#refuseWhenClosed();
        const bytes = targetFor(end - start, scratch);
        let filled = 0;
        for await (const piece of freedAfterUse(this.#client.get(digest, { start, length: end - start }))) {
          bytes.set(piece, filled);
          filled += piece.length;
        }
        return bytes;
      },
      close: async () => {
        open = false;
      },
    };
  }

  /** Returns each small blob's bytes in order, or undefined if it does not exist. */
  async readMany(digests: readonly Digest[]): Promise<(Uint8Array | undefined)[]> {
    this.#refuseWhenClosed();
    return this.#client.readBatch(digests);
  }

  async write(source: BlobSource, { collectable, expect, copiesMin, signal }: WriteOptions = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    const written = await this.#writes.track(
      this.#client.put(source, { expect, copiesMin, signal, asPart: collectable !== undefined }),
    );
    return { ...written, durability: this.#durability };
  }

  async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    this.#refuseWhenClosed();
    const isSmall = ({ bytes }: NamedBlob) => bytes.length <= clientLimits.batchedBlobBytesMax;
    const small = blobs.filter(isSmall);
    const [written, outcomes] = await Promise.all([
      writeEach(
        this,
        blobs.filter((blob) => !isSmall(blob)),
        options,
      ),
      this.#writes.track(
        this.#client.putSmall(small, {
          signal: options?.signal,
          copiesMin: options?.copiesMin,
          asParts: options?.collectable !== undefined,
        }),
      ),
    ]);
    const results = small.map(({ digest }, index) => {
      const existed = outcomes[index]!;
      return existed instanceof CairnError ? existed : { digest, existed, durability: this.#durability };
    });
    return blobs.map((blob) => (isSmall(blob) ? results : written).shift()!);
  }

  async delete(hashes: readonly BlobHash[], { force, collectableOnly }: DeleteOptions = {}): Promise<boolean[]> {
    this.#refuseWhenClosed();
    return this.#client.delete(hashes, { force, partsOnly: collectableOnly });
  }

  async list({ after, limit, collectableOnly }: ListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    const listed: Digest[] = [];
    if (limit === 0) return listed;
    for await (const digest of this.#client.list({ after, firstCount: limit, partsOnly: collectableOnly })) {
      listed.push(digest);
      if (listed.length === limit) break;
    }
    return listed;
  }

  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
    const { blobs, bytes, storedBytes, deadBytes, stuckBytes } = await this.#client.usage();
    if (bytes !== undefined) return storeUsage(blobs, bytes, storedBytes, deadBytes, stuckBytes);
    let sum = 0;
    for await (const { size } of this.#client.list()) sum += size;
    return { blobs, bytes: sum };
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#writes.settled();
    this.#client.close();
  }

  #refuseWhenClosed(): void {
    if (this.#closed) throw new CairnError('unavailable', 'the store is closed');
  }
}
