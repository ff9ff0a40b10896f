// Runs the maintenance of one session: periodically in the background, and on an operator's request.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { type Clock, sleep } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { KvStore } from '../../../meta/kv.js';
import type { EncodingListener } from '../../cas/encoding/encodable-store.js';
import type { Scrubbed, ScrubOptions } from '../../cas/scrub/scrubber.js';
import type { DeadObjects } from '../delete/dead-objects.js';
import { checkedKey, encodeNumber } from '../format/commit-log-rows.js';
import type { GenerationFence } from '../log/generation-fence.js';
import type { Heartbeat } from '../log/heartbeat.js';
import type { InlineObjects } from '../log/inline-objects.js';
import type { OpenReads } from '../log/open-reads.js';
import type { SessionStore } from '../session-store.js';
import { type Inventory, takeInventory } from './inventory.js';
import { LostObjects, type LostObjectsDeps } from './lost-objects.js';
import { ObjectScrubber } from './object-scrubber.js';
import { Orphans } from './orphans.js';
import { Packer, type PackerDeps } from './packer.js';
import type { RunWriter } from './run-writer.js';
import { ScrubSchedule } from './scrub-schedule.js';

export interface SessionMaintenanceDeps extends LostObjectsDeps, PackerDeps {
  readonly kv: KvStore;
  readonly objects: ObjectStore;
  readonly reads: OpenReads;
  readonly inline: InlineObjects;
  readonly deadObjects: DeadObjects;
  readonly fence: GenerationFence;
  readonly heartbeat: Pick<Heartbeat, 'beat'>;
  readonly store: Pick<SessionStore, 'damaged' | 'write'>;
  readonly encodings: Pick<EncodingListener, 'onMissedChanges'>;
  /** Undefined if the session does not use sorted runs. */
  readonly runWriter: RunWriter | undefined;
  readonly intervalMilliseconds: number;
  /** Undefined if the bucket is scrubbed only on request. */
  readonly scrubIntervalSeconds: number | undefined;
  readonly clock: Clock;
  /** Aborts when the session ends. */
  readonly signal: AbortSignal;
}

export interface CheckOptions extends ScrubOptions {
  readonly onDamaged: (hash: BlobHash) => void;
}

export class SessionMaintenance {
  readonly lost: LostObjects;
  readonly #scrubber: ObjectScrubber;
  readonly #packer: Packer;
  readonly #orphans: Orphans;
  #sweepAt = 0;
  /** The ended sessions that `#sweepAt` accounts for. */
  #endedCount = 0;
  #runFailure: Error | undefined;

  constructor(private readonly deps: SessionMaintenanceDeps) {
    this.lost = new LostObjects(deps);
    this.#packer = new Packer(deps);
    this.#orphans = new Orphans(deps);
    this.#scrubber = new ObjectScrubber({
      ...deps,
      damaged: (hash, row, error) => deps.store.damaged(hash, row, error),
      storeAgain: (source, options) => deps.store.write(source, options),
    });
  }

  /** Why the last attempt to write a sorted run failed, unless the cause was transient. */
  get runFailure(): Error | undefined {
    return this.#runFailure;
  }

  /** Runs the background tasks until the session ends. `loaded` resolves when the index is complete. Never rejects. */
  async run(loaded: Promise<void>): Promise<void> {
    await Promise.all([this.#runPeriodicTasks(), this.#writeRuns(), loaded.then(() => this.#scrubOnSchedule())]);
  }

  async #runPeriodicTasks(): Promise<void> {
    const { rows, fence, deadObjects, inline, clock, report, intervalMilliseconds, signal } = this.deps;
    this.#sweepAt = clock.monotonic() + limits.bucketFirstOrphanScanMilliseconds;
    const tasks = [
      () => rows.catalog.keepUp(),
      async () => {
        while (!signal.aborted && fence.isTrusted && (await this.#packer.packSome()));
      },
      () => this.#sweepIfDue(),
      () => deadObjects.clean(),
      () => inline.save(),
    ];
    while (!signal.aborted) {
      const hurry = new AbortController();
      const wake = () => hurry.abort();
      rows.catalog.onLag = wake;
      signal.addEventListener('abort', wake);
      await sleep(clock, intervalMilliseconds, hurry.signal);
      signal.removeEventListener('abort', wake);
      for (const task of tasks) {
        if (signal.aborted) return;
        await task().catch((err: unknown) => report('warn', 'bucket maintenance failed', { err }));
      }
    }
  }

  /** Has its own loop, since a large merge takes minutes. */
  async #writeRuns(): Promise<void> {
    const { runWriter, commitLog, fence, clock, report, intervalMilliseconds, signal } = this.deps;
    while (runWriter !== undefined && !signal.aborted) {
      await sleep(clock, intervalMilliseconds, signal);
      try {
        while (!signal.aborted && commitLog.isCoordinator && fence.isTrusted && (await runWriter.writeSome()));
        this.#runFailure = undefined;
      } catch (err) {
        // Other health checks report an outage, and the next attempt replaces a damaged run.
        if (!['unavailable', 'timeout', 'corrupt'].includes(errorCode(err))) this.#runFailure = err as Error;
        if (!signal.aborted) report('warn', 'writing a sorted run failed; new servers may start more slowly', { err });
        await sleep(clock, limits.bucketRunRetryIntervalsCount * intervalMilliseconds, signal);
      }
    }
  }

  async #scrubOnSchedule(): Promise<void> {
    const { scrubIntervalSeconds } = this.deps;
    if (scrubIntervalSeconds === undefined) return;
    const schedule = new ScrubSchedule({
      ...this.deps,
      scrubber: this.#scrubber,
      compareObjects: () => this.lost.check(),
    });
    await schedule.run(1000 * scrubIntervalSeconds);
  }

  async #sweepIfDue(): Promise<void> {
    const { rows, commitLog, fence, encodings, clock } = this.deps;
    if (rows.catalog.isLoading) return;
    if (this.#endedCount < commitLog.endedCount) {
      this.#endedCount = commitLog.endedCount;
      // The session may have left chunk claims behind, or it was a rebuild that added chunked blobs.
      if (commitLog.isCoordinator) encodings.onMissedChanges();
      this.#sweepAt = Math.min(this.#sweepAt, clock.monotonic() + limits.bucketFirstOrphanScanMilliseconds);
    }
    if (!fence.isCurrent) return;
    if (this.lost.isOutdated) await this.lost.check();
    if (clock.monotonic() < this.#sweepAt) return;
    this.#sweepAt = clock.monotonic() + limits.bucketOrphanScanMilliseconds;
    if (commitLog.isCoordinator) await this.#sweep();
  }

  async #sweep(): Promise<void> {
    const inventory = await this.lost.check();
    for (const name of inventory.inline) this.deps.inline.add(name);
    await this.#orphans.sweep(inventory);
    await this.deps.runWriter?.sweep();
  }

  /** Runs packing, orphan collection and the deletion of dead objects now, for a process that is about to exit. */
  async runOnce(): Promise<void> {
    while (await this.#packer.packSome());
    await this.#sweep();
    await this.#deleteDeadObjects();
  }

  /** See `EncodableStore.reclaim`. The periodic maintenance deletes the objects that other nodes may still read. */
  async reclaim(): Promise<void> {
    if (!this.deps.fence.isTrusted || this.deps.rows.catalog.isLoading) return;
    await this.#packer.reclaim();
    await this.#deleteDeadObjects();
  }

  async #deleteDeadObjects(): Promise<void> {
    // Publish the read watermark. Twice, since a heartbeat that is already in flight may carry an old one.
    for (let i = 0; i < 2; i++) await this.deps.heartbeat.beat();
    await this.deps.deadObjects.clean();
  }

  /** Resolves when the bucket holds no bytes of blobs deleted before the call. Requires a current session. */
  async purge(): Promise<void> {
    const { rows, clock } = this.deps;
    await rows.catalog.requireAll();
    await this.deps.commitLog.catchUp();
    const left = await this.#packer.purge();
    await this.#sweep();
    const [revision, end] = [
      this.deps.commitLog.applied,
      clock.monotonic() + limits.bucketPendingDeleteTimeoutMilliseconds,
    ];
    while (!(await this.deps.deadObjects.isCleanUpTo(revision))) {
      if (clock.monotonic() >= end) {
        throw new CairnError('unavailable', 'a server still reads objects with deleted blobs: run the purge again');
      }
      await this.deps.heartbeat.beat();
      await this.deps.deadObjects.clean({ ofAll: true });
      await sleep(clock, limits.bucketHeartbeatMilliseconds / 4);
    }
    if (left === 0) return;
    const message = `${left} objects with deleted blobs also contain damaged ones: delete those or store them again, then repeat the purge`;
    throw new CairnError('corrupt', message);
  }

  /** Starts a scan for lost objects and waits a limited time for it. Never rejects. */
  async onLost(): Promise<void> {
    const { clock, report } = this.deps;
    const done = new AbortController();
    const checking = this.lost
      .check()
      .catch((err: unknown) => report('warn', 'the scan for lost objects failed', { err }));
    await Promise.race([checking, sleep(clock, limits.bucketLostWaitMilliseconds, done.signal)]);
    done.abort();
  }

  /** Verifies all blobs and sorted runs, and publishes the scrub's start time to all nodes. */
  async scrub(options: ScrubOptions): Promise<Scrubbed> {
    const { kv, clock } = this.deps;
    this.deps.fence.refuseSuperseded();
    await this.deps.rows.catalog.requireAll();
    const began = clock.now();
    const scrubbed = await this.#scrubber.scrub(options);
    await this.deps.runWriter?.scrub({ pause: async () => throwIfCanceled(options.signal) });
    await this.lost.check();
    await this.deps.commitLog.catchUp();
    await kv.txn({ success: [{ kind: 'put', key: checkedKey, value: encodeNumber(began) }] });
    return scrubbed;
  }

  /** Lists the objects that only the bucket or only the metadata has. */
  takeInventory(): Promise<Inventory> {
    return takeInventory(this.deps);
  }

  /** Verifies all blobs without changing anything. Returns the inventory. */
  async check({ onDamaged, ...options }: CheckOptions): Promise<Inventory> {
    const inventory = await this.takeInventory();
    const damaged = async (hash: BlobHash, _row: unknown, error: unknown) => {
      onDamaged(hash);
      return new CairnError('corrupt', 'a blob is damaged', { cause: error });
    };
    await new ObjectScrubber({ ...this.deps, damaged }).scrub(options);
    return inventory;
  }
}
