// Fetches the small blobs of batch reads, and stores their copies. A batch leads the blobs that it has requested, so no other
// batch or single read requests them too. It continues if its caller leaves, since others may wait for it.

import { Semaphore } from '../base/async/semaphore.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { callLimits } from '../base/limits/call.js';
import { tierLimits } from '../base/limits/tier.js';
import type { NamedBlob } from '../base/store/blob-store.js';
import type { CopyDeps } from './downloads.js';
import type { Leaders } from './leaders.js';
import type { Upstream } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';
import { type HashName, leaderNameOf } from './value-lookups.js';

/** Batches that wait for the link. The blobs of further ones are read one by one. */
const queuedBatchesCountMax = 4096;

export interface BatchDownloadsDeps extends CopyDeps {
  readonly upstream: Pick<Upstream, 'call'>;
  readonly leaders: Leaders;
  onFetched(digest: Digest): void;
}

/** The blobs of one hash function. */
export interface BatchSource {
  readonly hashName: HashName;
  hasCopy(hash: BlobHash): Promise<boolean>;
  /** Returns those that the upstream has sent, with their BLAKE3 digests. */
  read(link: UpstreamLink, digests: readonly Digest[]): Promise<NamedBlob[]>;
  /** Afterwards, `hasCopy` must find these blobs. */
  learn?(blobs: readonly NamedBlob[]): Promise<void>;
}

export class BatchDownloads {
  readonly #bytes = new Semaphore(tierLimits.batchedDownloadsBytesMax);

  constructor(private readonly deps: BatchDownloadsDeps) {}

  /**
   * Resolves when the blobs that fit a response have copies or single downloads. A failure only leaves them without, so that
   * each blob's own read tries again, and reports the error.
   */
  async fetch(digests: readonly Digest[], source: BatchSource): Promise<void> {
    const { leaders, copyBytesMax } = this.deps;
    const wanted = new Map<string, Digest>();
    let freeBytes = Math.min(callLimits.responseBytesMax, tierLimits.batchedDownloadsBytesMax, copyBytesMax);
    for (const digest of digests) {
      const name = leaderNameOf(source.hashName, digest.hash);
      if (digest.size > freeBytes || wanted.has(name) || (await source.hasCopy(digest.hash))) continue;
      wanted.set(name, digest);
      freeBytes -= digest.size;
    }
    const queued = [...wanted].filter(([name]) => leaders.of(name) === undefined);
    if (queued.length > 0 && this.#bytes.waitingCount < queuedBatchesCountMax) {
      // A batch leads only once it has its turn, so that no single read waits for the queue.
      const lead = () => {
        const own = new Map(queued.filter(([name]) => leaders.of(name) === undefined));
        return leaders.lead([...own.keys()], undefined, () => this.#copy([...own.values()], source));
      };
      await this.#bytes.run(
        lead,
        queued.reduce((sum, [, { size }]) => sum + size, 0),
      );
    }
    await Promise.all([...wanted.keys()].map((name) => leaders.of(name)?.ended));
  }

  async #copy(digests: readonly Digest[], source: BatchSource): Promise<void> {
    const { upstream, local, onFetched, onLocalFailure } = this.deps;
    // Another leader may have ended meanwhile.
    const copied = await Promise.all(digests.map(({ hash }) => source.hasCopy(hash)));
    const missing = digests.filter((_, index) => !copied[index]);
    if (missing.length === 0) return;
    const blobs = await upstream.call((link) => source.read(link, missing)).catch((): NamedBlob[] => []);
    await local.writeMany(blobs).catch(onLocalFailure);
    for (const { digest } of blobs) onFetched(digest);
    await source.learn?.(blobs);
  }
}
