// Finds the blobs that no cache key needs any longer, for the evictor. Keys share blobs, and no index leads from an output
// to its keys, so a pass reads all keys and action results. It runs only after a removal, and while the cache is nearly full.

import type { Clock } from '../../base/clock.js';
import type { UnneededBlobs } from '../../store/eviction/unneeded-blobs.js';
import type { LiveCacheKey } from './cache-key.js';
import type { ForEachPage, KeyReader, KeyScan } from './key-scan.js';
import type { Namespaces } from './namespaces.js';

/** A pass is urgent once the suspected blobs take this fraction of the cache. */
const urgentFraction = 0.01;
/** A pass for fewer blobs waits this many times as long as the last one took. */
const pauseFactor = 100;

export interface UnneededFinderDeps {
  readonly unneeded: UnneededBlobs;
  readonly keys: Pick<Namespaces, 'blobsOf' | 'neededBy' | 'forEachNeeded'>;
  readonly scan: Pick<KeyScan, 'add' | 'wake' | 'hurry'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly cacheBytesMax: number;
  /** Without cheap reads, only urgent passes run. */
  readonly hasCheapReads: boolean;
}

export class UnneededFinder {
  #isWanted = false;
  /** In monotonic time. */
  #restedAt = Number.NEGATIVE_INFINITY;
  readonly #reader: KeyReader = {
    isUrgent: true,
    dueAt: () => (this.#isWanted ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY),
    read: (forEachPage) => this.#pass(forEachPage),
  };

  constructor(private readonly deps: UnneededFinderDeps) {
    deps.scan.add(this.#reader);
  }

  /** Call it once the key is deleted or has another value. Never rejects: blobs that it cannot list keep their LRU rank. */
  async onRemoved(cacheKey: LiveCacheKey): Promise<void> {
    const { keys, unneeded } = this.deps;
    unneeded.suspect(await keys.blobsOf(cacheKey).catch(() => [cacheKey.blob]), cacheKey.blob.hash);
  }

  /** Never rejects. */
  async onWritten(cacheKey: LiveCacheKey): Promise<void> {
    const { keys, unneeded } = this.deps;
    if (!unneeded.needsNewKeys) return;
    unneeded.keep(cacheKey.blob.hash);
    for (const hash of await keys.neededBy(cacheKey).catch(() => [])) unneeded.keep(hash);
  }

  /** Starts a pass, if one is due. */
  start(): void {
    const { unneeded, cacheBytesMax, hasCheapReads, clock, scan } = this.deps;
    const { suspectedBytes } = unneeded;
    if (suspectedBytes === undefined) return;
    const isRested = hasCheapReads && clock.monotonic() >= this.#restedAt;
    if (suspectedBytes < urgentFraction * cacheBytesMax && !isRested) return;
    this.#isWanted = true;
    scan.wake();
  }

  /** Waits for the pass that is running, and then for one that is due. */
  async finish(): Promise<void> {
    const { scan } = this.deps;
    await scan.hurry(this.#reader);
    this.start();
    await scan.hurry(this.#reader);
  }

  async #pass(forEachPage: ForEachPage): Promise<void> {
    const { unneeded, keys, clock } = this.deps;
    const start = clock.monotonic();
    this.#isWanted = false;
    this.#restedAt = Number.POSITIVE_INFINITY;
    try {
      await unneeded.check(() => keys.forEachNeeded(forEachPage, (hash) => unneeded.keep(hash)));
    } finally {
      this.#restedAt = clock.monotonic() + pauseFactor * (clock.monotonic() - start);
    }
  }
}
