// A catalog that serves lookups before it has all rows. Asynchronous lookups load the partitions that they need.
// Synchronous ones must follow `preload`, and otherwise fail with `unavailable`: a blob is never reported absent because
// its partition is not loaded. A loaded partition stays loaded.

import { inBatches } from '../../../base/async/in-batches.js';
import { Listeners } from '../../../base/async/listeners.js';
import { SingleFlight } from '../../../base/async/single-flight.js';
import { untilTrue } from '../../../base/async/until-true.js';
import { type Clock, sleep } from '../../../base/clock.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobStat, StatOptions } from '../../../base/store/blob-store.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import { Catalog, type CatalogDeps } from '../../cas/rows/catalog.js';
import type { CatalogListOptions } from '../../cas/rows/catalog-listing.js';
import type { PartitionLoader } from './partition-loader.js';
import { lastHashIn } from './partitions.js';

/** Partitions that one lookup loads concurrently. */
const bucketPartitionsConcurrencyMax = 32;

export interface LazyCatalogDeps extends CatalogDeps {
  readonly clock: Clock;
  /** Aborts when the session ends. */
  readonly signal: AbortSignal;
}

export class LazyCatalog extends Catalog {
  #loader: PartitionLoader | undefined;
  readonly #keepingUp = new SingleFlight<void>();
  /** Called after each step of the load, and when the session ends. */
  readonly #listeners = new Listeners();

  constructor(private readonly deps: LazyCatalogDeps) {
    super(deps);
    deps.signal.addEventListener('abort', () => this.#listeners.emit());
  }

  /** Undefined once all partitions are loaded. */
  get loader(): PartitionLoader | undefined {
    return this.#loader;
  }

  get isLoading(): boolean {
    return this.#loader !== undefined;
  }

  isLoaded(hash: BlobHash): boolean {
    return this.#loader?.isLoaded(hash) ?? true;
  }

  /** The catalog must be empty. */
  beginLazyLoad(loader: PartitionLoader): void {
    this.#loader = loader;
  }

  /** Loads the remaining partitions, and calls `onLoaded` before any waiter continues. May be repeated after a failure. */
  async loadAll(onLoaded: () => void): Promise<void> {
    const loader = this.#loader!;
    for (const step of loader.steps()) {
      await this.#afterLoad(loader.loadStep(step));
      this.#listeners.emit();
    }
    this.#loader = undefined;
    onLoaded();
    this.#listeners.emit();
  }

  /** For requests that need all rows. Fails with `unavailable` unless the load ends soon. */
  async requireAll(): Promise<void> {
    if (!(await this.#waitBriefly(() => !this.isLoading))) throw this.#stillLoading();
  }

  /** Waits while the load continues and the condition holds. Fails with `unavailable` if the session ends. */
  async waitWhileLoading(condition: (loader: PartitionLoader) => boolean = () => true): Promise<void> {
    while (!(await this.#waitBriefly(() => this.#loader === undefined || !condition(this.#loader)))) {
      if (this.deps.signal.aborted) throw this.#stillLoading();
    }
  }

  async #waitBriefly(isDone: () => boolean): Promise<boolean> {
    const { clock, signal } = this.deps;
    const onChange = (listener: () => void) => this.#listeners.add(listener);
    await untilTrue(() => signal.aborted || isDone(), onChange, clock, bucketLimits.bucketIndexWaitMilliseconds);
    return isDone();
  }

  override preload(hashes: readonly BlobHash[]): Promise<unknown> | undefined {
    return this.isLoading && !hashes.every((hash) => this.isLoaded(hash)) ? this.rows(hashes) : super.preload(hashes);
  }

  override find(hash: BlobHash): BlobRow | undefined {
    // The index on the disk has no row of the partition that is being applied.
    if (this.#loader?.isApplying) return this.table.get(hash);
    if (!this.isLoaded(hash)) throw this.#stillLoading();
    return super.find(hash);
  }

  override has(hash: BlobHash): boolean {
    return this.find(hash) !== undefined;
  }

  override async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    if (this.#loader) await this.#loadPartitions(this.#loader, hashes);
    return super.stat(hashes, options);
  }

  override async rows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]> {
    if (this.#loader) await this.#loadPartitions(this.#loader, hashes);
    return super.rows(hashes);
  }

  /** Fails with `unavailable` if the page needs more partitions than can be loaded soon. */
  override async list(options: CatalogListOptions): Promise<Digest[]> {
    const loader = this.#loader;
    if (loader === undefined) return super.list(options);
    const { clock } = this.deps;
    const deadline = clock.monotonic() + bucketLimits.bucketIndexWaitMilliseconds;
    const found: Digest[] = [];
    let { after } = options;
    for (const step of loader.steps(after)) {
      if (found.length === options.limit) break;
      await this.#untilDeadline(deadline, () => this.#afterLoad(loader.loadStep(step)));
      const end = lastHashIn(step);
      const page = await super.list({ ...options, after, end, limit: options.limit - found.length });
      for (const digest of page) if (Buffer.compare(digest.hash, end) <= 0) found.push(digest);
      after = end;
    }
    return found;
  }

  /** Stops waiting at the deadline. The load itself continues, so that a retry gets further. */
  async #untilDeadline(deadline: number, load: () => Promise<void>): Promise<void> {
    const { clock } = this.deps;
    if (clock.monotonic() >= deadline) throw this.#stillLoading();
    const done = new AbortController();
    const late = sleep(clock, deadline - clock.monotonic(), done.signal).then(() => true);
    if (await Promise.race([load(), late]).finally(() => done.abort())) throw this.#stillLoading();
  }

  /** Overlapping calls share one run, which stops when the session ends. */
  override keepUp(isStopped = () => false): Promise<void> {
    return this.#keepingUp.run('', () => super.keepUp(() => isStopped() || this.deps.signal.aborted));
  }

  async #loadPartitions(loader: PartitionLoader, hashes: readonly BlobHash[]): Promise<void> {
    function* unloaded() {
      for (const hash of hashes) if (!loader.isLoaded(hash)) yield hash;
    }
    for await (const batch of inBatches(unloaded(), bucketPartitionsConcurrencyMax)) {
      // The higher limit lets the background load wait for the disk first.
      await this.#afterLoad(
        Promise.all(batch.map((hash) => loader.loadPartitionOf(hash))),
        4 * storeLimits.indexLagRowsMax,
      );
    }
  }

  /** Applies backpressure, since loaded rows stay in memory until they are flushed. */
  async #afterLoad(load: Promise<unknown>, unflushedMax: number = storeLimits.indexLagRowsMax): Promise<void> {
    await load.catch((cause: unknown) => {
      // Neither is about the blob or the request. The next session loads without a damaged run.
      throw ['corrupt', 'canceled'].includes(errorCode(cause)) ? this.#stillLoading(cause) : cause;
    });
    if (this.changedCount >= unflushedMax) await this.keepUp();
  }

  #stillLoading(cause?: unknown): CairnError {
    const message = 'this server is still loading the blob index: try again later, or use another server';
    return new CairnError('unavailable', message, { cause });
  }
}
