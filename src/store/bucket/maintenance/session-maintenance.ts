// Runs the maintenance of one session: periodically in the background, and on an operator's request.
//
// The tasks run concurrently, as those of different nodes do. They rely on no order among them: a pack is conditional on
// its sources, a scan confirms each missing object in the metadata, and a task that needs an object to stay holds the
// read watermark.

import { once } from 'node:events';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { type Clock, sleep } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { taskLimits } from '../../../base/limits/task.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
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
import { noUnreadable, Refusals, readUnreadable, type UnreadableList } from './unreadable-blobs.js';
import { withProgress } from './with-progress.js';

/** Maintenance intervals that the coordinator waits after it has failed to write a run. */
const bucketRunRetryIntervalsCount = 10;
/** How long a reader that finds an object missing waits for the object's other blobs to be marked damaged. */
const bucketLostWaitMilliseconds = 2000;
/** With more objects than this left to merge or repack, packing is behind. */
const bucketPackBacklogCountMax = 2000;
/** One node scans the bucket for orphans this long after it starts or another ends, then at this interval. */
export const bucketFirstOrphanScanMilliseconds = 30_000;
const bucketOrphanScanMilliseconds = 24 * 3_600_000;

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
  readonly tasks: TaskRunner;
  /** Aborts when the session ends. */
  readonly signal: AbortSignal;
}

export interface CheckOptions extends ScrubOptions {
  readonly onDamaged: (hash: BlobHash) => void;
}

export class SessionMaintenance {
  readonly lost: LostObjects;
  readonly packer: Packer;
  readonly #orphans: Orphans;
  readonly #packing: Task;
  readonly #recordlessScan: Task;
  readonly #orphanScan: Task;
  readonly #lossCheck: Task;
  readonly #scheduledScrub: Task | undefined;
  /** The ended sessions that an orphan scan was scheduled for. */
  #endedCount = 0;
  #runFailure: Error | undefined;
  /** The list of the scrub that began at `checkedSince`. */
  #unreadable = { checkedSince: 0, list: noUnreadable };

  constructor(private readonly deps: SessionMaintenanceDeps) {
    const { tasks, fence, rows, intervalMilliseconds, scrubIntervalSeconds } = deps;
    // These tasks share the comparisons of the bucket with the metadata.
    const scanned = withProgress(deps.objects, () => {
      for (const task of [this.#orphanScan, this.#lossCheck, this.#scheduledScrub]) task?.progress();
    });
    this.lost = new LostObjects({ ...deps, objects: scanned });
    this.#orphans = new Orphans({ ...deps, objects: scanned });
    const packed = withProgress(deps.objects, () => {
      for (const task of [this.#packing, this.#recordlessScan]) task.progress();
    });
    this.packer = new Packer({ ...deps, objects: packed });
    this.#packing = tasks.add({
      name: 'bucket-packing',
      intervalMilliseconds,
      isDue: () => fence.isTrusted,
      backlog: () => this.packer.backlog,
      backlogMax: bucketPackBacklogCountMax,
      run: async (task) => {
        if (await this.packer.packSome()) task.wake();
      },
    });
    this.#recordlessScan = tasks.add({
      name: 'bucket-tombstones',
      intervalMilliseconds,
      isDue: () => fence.isTrusted,
      run: () => this.packer.dropRecordless(),
    });
    this.#lossCheck = tasks.add({
      name: 'bucket-losses',
      intervalMilliseconds,
      isDue: () => !rows.catalog.isLoading,
      run: () => this.#checkLosses(),
    });
    this.#orphanScan = tasks.add({
      name: 'bucket-orphans',
      intervalMilliseconds: bucketOrphanScanMilliseconds,
      retryMilliseconds: taskLimits.taskSlowRetryMilliseconds,
      retryMillisecondsMax: taskLimits.taskRetryMillisecondsMax,
      run: async (task) => {
        if (rows.catalog.isLoading || !fence.isCurrent) task.wake(intervalMilliseconds);
        else if (deps.commitLog.isCoordinator) await this.#sweep();
      },
    });
    if (scrubIntervalSeconds !== undefined) {
      const scheduleDeps = { ...deps, beginScrub: () => this.#beginScrub(), compareObjects: () => this.lost.check() };
      this.#scheduledScrub = new ScrubSchedule(scheduleDeps, 1000 * scrubIntervalSeconds).task;
    }
  }

  #beginScrub(): { readonly scrubber: ObjectScrubber; readonly refusals: Refusals } {
    const { deps } = this;
    const refusals = new Refusals(deps);
    const scrubber = new ObjectScrubber({
      ...deps,
      refusals,
      damaged: (hash, row, error) => deps.store.damaged(hash, row, error),
      storeAgain: (source, options) => deps.store.write(source, options),
    });
    return { scrubber, refusals };
  }

  /** Of the last scrub by any node, within a maintenance interval of its end. */
  get unreadableCount(): number {
    return this.#unreadable.list.count;
  }

  async readUnreadable(): Promise<UnreadableList> {
    const { checkedSince } = this.deps.commitLog;
    this.#unreadable = { checkedSince, list: await readUnreadable(this.deps.kv, checkedSince) };
    return this.#unreadable.list;
  }

  /** See `DeadObjects`. */
  get keptBytes(): number {
    return this.deps.deadObjects.keptBytes;
  }

  /** Why the last attempt to write a sorted run failed, unless the cause was transient. */
  get runFailure(): Error | undefined {
    return this.#runFailure;
  }

  /** Runs the background tasks until the session ends. `loaded` resolves when the index is complete. Never rejects. */
  async run(loaded: Promise<void>): Promise<void> {
    const { tasks, rows, deadObjects, inline, runWriter, intervalMilliseconds, signal } = this.deps;
    const indexing = tasks.add({
      name: 'bucket-index',
      intervalMilliseconds,
      run: (task) =>
        rows.catalog.keepUp(() => {
          task.progress();
          return task.isClosed;
        }),
    });
    rows.catalog.onLag = () => void indexing.runNow();
    const deleting = tasks.add({
      name: 'bucket-deletes',
      intervalMilliseconds,
      backlog: () => deadObjects.pendingCount,
      run: () => deadObjects.clean(),
    });
    const uploading = tasks.add({
      name: 'bucket-uploads',
      intervalMilliseconds,
      backlog: () => inline.pendingCount,
      run: (task) => inline.save(() => task.progress()),
    });
    const writingRuns =
      runWriter &&
      tasks.add({
        name: 'bucket-runs',
        intervalMilliseconds,
        retryMilliseconds: bucketRunRetryIntervalsCount * intervalMilliseconds,
        hasFailureCondition: true,
        run: (task) => this.#writeRuns(runWriter, task),
      });
    const periodic = [
      indexing,
      this.#packing,
      this.#recordlessScan,
      this.#lossCheck,
      this.#orphanScan,
      deleting,
      uploading,
      writingRuns,
    ];
    for (const task of periodic) task?.start();
    this.#orphanScan.wake(Math.max(intervalMilliseconds, bucketFirstOrphanScanMilliseconds));
    const loading = loaded.then(() => this.#scheduledScrub?.start());
    if (!signal.aborted) await once(signal, 'abort');
    await Promise.all([loading, ...[...periodic, this.#scheduledScrub].map((task) => task?.close())]);
  }

  async #writeRuns(runWriter: RunWriter, task: Task): Promise<void> {
    const { commitLog, fence } = this.deps;
    try {
      if (commitLog.isCoordinator && fence.isTrusted && (await runWriter.writeSome(() => task.progress()))) task.wake();
      this.#runFailure = undefined;
    } catch (error) {
      // Other health checks report an outage, and the next attempt replaces a damaged run.
      if (!['unavailable', 'timeout', 'corrupt'].includes(errorCode(error))) this.#runFailure = error as Error;
      throw error;
    }
  }

  /** Follows up on the sessions that have ended, and on the lost objects that other nodes have found. */
  async #checkLosses(): Promise<void> {
    const { commitLog, fence, encodings } = this.deps;
    if (this.#endedCount < commitLog.endedCount) {
      this.#endedCount = commitLog.endedCount;
      // The session may have left chunk claims behind, or it was a rebuild that added chunked blobs.
      if (commitLog.isCoordinator) encodings.onMissedChanges();
      this.#orphanScan.wake(bucketFirstOrphanScanMilliseconds);
    }
    if (this.#unreadable.checkedSince !== commitLog.checkedSince) await this.readUnreadable();
    if (fence.isCurrent && this.lost.isOutdated) await this.lost.check();
  }

  async #sweep(): Promise<void> {
    const inventory = await this.lost.check();
    for (const name of inventory.inline) this.deps.inline.add(name);
    await this.#orphans.sweep(inventory);
    await this.deps.runWriter?.sweep();
  }

  /** Runs packing, orphan collection and the deletion of dead objects now, for a process that is about to exit. */
  async runOnce(): Promise<void> {
    while (await this.packer.packSome());
    await this.packer.dropRecordless();
    await this.#sweep();
    await this.#deleteDeadObjects();
  }

  /** See `EncodableStore.reclaim`. The periodic maintenance deletes the objects that other nodes may still read. */
  async reclaim(): Promise<void> {
    if (!this.deps.fence.isTrusted || this.deps.rows.catalog.isLoading) return;
    await this.packer.reclaim();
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
    const left = await this.packer.purge();
    await this.#sweep();
    const [revision, end] = [
      this.deps.commitLog.applied,
      clock.monotonic() + bucketLimits.bucketPendingDeleteTimeoutMilliseconds,
    ];
    while (!(await this.deps.deadObjects.isCleanUpTo(revision))) {
      if (clock.monotonic() >= end) {
        throw new CairnError('unavailable', 'a server still reads objects with deleted blobs: run the purge again');
      }
      await this.deps.heartbeat.beat();
      await this.deps.deadObjects.clean({ ofAll: true });
      await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds / 4);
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
    await Promise.race([checking, sleep(clock, bucketLostWaitMilliseconds, done.signal)]);
    done.abort();
  }

  /** Verifies all blobs and sorted runs, and publishes the scrub's start time to all nodes. */
  async scrub(options: ScrubOptions): Promise<Scrubbed> {
    const { kv, clock } = this.deps;
    this.deps.fence.refuseSuperseded();
    await this.deps.rows.catalog.requireAll();
    const began = clock.now();
    const { scrubber, refusals } = this.#beginScrub();
    const scrubbed = await scrubber.scrub(options);
    await this.deps.runWriter?.scrub({ pause: async () => throwIfCanceled(options.signal) });
    await this.lost.check();
    await this.deps.commitLog.catchUp();
    await kv.txn({ success: [{ kind: 'put', key: checkedKey, value: encodeNumber(began) }, refusals.result(began)] });
    return { ...scrubbed, unreadable: (await this.readUnreadable()).count };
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
