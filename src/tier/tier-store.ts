// The `BlobStore` of a tier: the upstream's blobs, with local copies. A write is spooled, since the upstream needs its
// digest first, and is acknowledged only when the upstream has it. The local copy is written afterwards, and may fail.
// All blobs are written as standalone, because only the upstream could hold a collectable one.

import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../base/blob-store.js';
import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { checkExpected } from '../base/expected-blob.js';
import { limits } from '../base/limits.js';
import { RemoteStore } from '../client/remote-store.js';
import type { TemporaryFiles } from '../store/cas/files/temporary-files.js';
import { dropSpooled, type Spooled } from '../store/cas/writes/spool.js';
import { type Committer, writeSource } from '../store/cas/writes/write-source.js';
import type { SpaceRefusals } from './space-refusals.js';
import type { TierReads, TierReadsDeps } from './tier-reads.js';
import type { Upstream } from './upstream.js';

export interface TierStoreDeps extends Pick<TierReadsDeps, 'local' | 'copyBytesMax' | 'onLocalFailure'> {
  readonly upstream: Pick<Upstream, 'call' | 'contact'>;
  readonly reads: TierReads;
  readonly refusals: SpaceRefusals;
  readonly temporary: TemporaryFiles;
  /** Called when the upstream has acknowledged a blob. */
  onWritten(digest: Digest): void;
}

export class TierStore implements BlobStore {
  /** The writes in flight, each with the blobs that it is known to store. */
  readonly #writes = new Map<Promise<unknown>, ReadonlySet<string>>();
  readonly #committer: Committer = {
    // A spool is never synced: the write is not acknowledged before the upstream has it.
    durability: 'memory',
    commit: (spooled, options) => this.#commit(spooled, options),
    whenStored: () => () => {},
    existed: (digest) => ({ digest, existed: true, durability: this.deps.upstream.contact.info.durability }),
  };
  #isClosed = false;

  constructor(private readonly deps: TierStoreDeps) {}

  async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    return this.deps.reads.stat(hashes, options);
  }

  async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#refuseWhenClosed();
    return this.deps.reads.open(hash);
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.#refuseWhenClosed();
    return this.deps.reads.readNow(hash, target);
  }

  write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    // `settled` must not wait for a stream, whose sender may have left.
    const hashes = options.expect && source instanceof Uint8Array ? [options.expect.hash] : [];
    return this.#tracked(hashes, () => writeSource(this.#committer, this.deps.temporary, source, options));
  }

  async #commit(spooled: Spooled, { expect, copiesMin, signal }: WriteOptions): Promise<WriteResult> {
    const { local, refusals, onWritten, temporary, copyBytesMax, onLocalFailure } = this.deps;
    const { digest } = spooled;
    try {
      checkExpected(expect, digest);
      const result = await this.#remote(
        (store, linked) => store.write(contentOf(spooled), { expect: digest, copiesMin, signal: linked }),
        signal,
      ).catch((error: unknown) => {
        refusals.recordFailure(digest.size, error);
        throw error;
      });
      refusals.recordSuccess(result);
      onWritten(digest);
      if (digest.size <= copyBytesMax) await local.write(contentOf(spooled), { expect: digest }).catch(onLocalFailure);
      return result;
    } finally {
      await dropSpooled(temporary, spooled);
    }
  }

  writeMany(
    blobs: readonly NamedBlob[],
    { copiesMin, signal }: WriteManyOptions = {},
  ): Promise<(WriteResult | CairnError)[]> {
    const { local, refusals, onWritten, copyBytesMax, onLocalFailure } = this.deps;
    const hashes = blobs.map(({ digest }) => digest.hash);
    return this.#tracked(hashes, async () => {
      const results = await this.#remote((store) => store.writeMany(blobs, { copiesMin, signal })).catch(
        (error: unknown) => {
          refusals.recordFailure(0, error);
          throw error;
        },
      );
      for (const [index, result] of results.entries()) {
        if (result instanceof CairnError) refusals.recordFailure(blobs[index]!.digest.size, result);
        else refusals.recordSuccess(result);
      }
      const stored = blobs.filter((_, index) => !(results[index] instanceof CairnError));
      for (const { digest } of stored) onWritten(digest);
      await local.writeMany(stored.filter(({ digest }) => digest.size <= copyBytesMax)).catch(onLocalFailure);
      return results;
    });
  }

  /** Resolves when the writes in flight of these blobs have ended, except streamed ones. */
  async settled(hashes: readonly BlobHash[]): Promise<void> {
    const keys = hashes.map(hashKey);
    const writes = [...this.#writes].filter(([, blobs]) => keys.some((key) => blobs.has(key)));
    await Promise.allSettled(writes.map(([write]) => write));
  }

  async delete(hashes: readonly BlobHash[], { force, collectableOnly }: DeleteOptions = {}): Promise<boolean[]> {
    this.#refuseWhenClosed();
    // Only the upstream collects garbage: this server does not know its roots.
    if (collectableOnly) return hashes.map(() => false);
    const existed = await this.#remote((store) => store.delete(hashes, { force }));
    await this.deps.reads.forget(hashes);
    return existed;
  }

  async list(options: ListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    return options.collectableOnly ? [] : this.#remote((store) => store.list(options));
  }

  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
    return this.#remote((store) => store.usage());
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#writes.keys());
    await this.deps.local.close();
  }

  #remote<T>(work: (store: BlobStore, signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { upstream } = this.deps;
    const { durability } = upstream.contact.info;
    return upstream.call(({ blobs }, linked) => work(new RemoteStore({ client: blobs, durability }), linked), signal);
  }

  async #tracked<T>(hashes: readonly BlobHash[], write: () => Promise<T>): Promise<T> {
    this.#refuseWhenClosed();
    const writing = write();
    this.#writes.set(writing, new Set(hashes.map(hashKey)));
    return writing.finally(() => this.#writes.delete(writing));
  }

  #refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the store is closed');
  }
}

function contentOf(spooled: Spooled): BlobSource {
  if (spooled.kind === 'packed') return spooled.bytes;
  const { file, digest } = spooled;
  return (async function* () {
    for (let at = 0; at < digest.size; at += limits.readBytesMax) {
      const piece = new Uint8Array(Math.min(limits.readBytesMax, digest.size - at));
      yield piece.subarray(0, await file.read(piece, at));
    }
  })();
}
