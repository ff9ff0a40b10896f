// The local replica: this node's store as all nodes use it, including this one. It accepts blobs only for its own
// partitions, which forces a sender with an outdated placement to refresh it. A backfill can record the writes and
// deletes that happen while it compares replicas. The local replica is also a participant in two-phase deletes
// (`delete/two-phase-delete.ts`).

import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { assert, CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { boundedMap } from '../../../base/memory/bounded-map.js';
import type {
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../../base/store/blob-store.js';
import type { DeletionCause } from '../../../base/store/deletion-cause.js';
import { ForwardingStore } from '../../../base/store/forwarding-store.js';
import type { ReplicaStatOptions } from '../../../base/store/replica-store.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import { writeAdmitted } from '../quorum/deferred-blobs.js';
import { InFlightChanges } from '../quorum/in-flight-changes.js';
import type { CommitResult, DeleteParticipant } from './delete-participant.js';
import { PendingDeletes, type PendingDeletesOptions } from './pending-deletes.js';

/** The blobs of a partition that were written or deleted since the recording began, by `hashKey`. */
export interface Recording {
  readonly written: ReadonlySet<string>;
  readonly deleted: ReadonlySet<string>;
  stop(): void;
}

interface OpenRecording {
  readonly partition: number;
  readonly written: Set<string>;
  readonly deleted: Set<string>;
}

export interface LocalReplicaDeps {
  readonly store: BlobStore;
  readonly map: Pick<ClusterMap, 'self' | 'placement' | 'onChange'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly onDeleteLost: PendingDeletesOptions['onLost'];
  /** Undefined unless the store is a cache. */
  readonly leases?: StoredLeases | undefined;
  readonly pendingDeletesCount?: PendingDeletesOptions['count'];
}

interface StoredLeases {
  /** Extends the leases of known blobs before a lookup waits. The store leases the others when it finds them. */
  renew(hashes: readonly BlobHash[]): void;
  /** This node's vote on an eviction: see `DeletionCause`. */
  retains(hash: BlobHash, unusedSeconds: number): boolean;
}

export interface BegunWrite {
  /** Indexes of the blobs that it may write. */
  readonly admitted: readonly number[];
  end(written?: readonly BlobHash[]): void;
}

/** Blobs that are being deleted, by `hashKey`. */
interface Deletion {
  readonly blobs: ReadonlySet<string>;
  readonly ended: Promise<void>;
}

export class LocalReplica extends ForwardingStore implements Pick<DeleteParticipant, 'prepare' | 'commit'> {
  readonly #map: LocalReplicaDeps['map'];
  readonly #clock: Pick<Clock, 'after'>;
  readonly #recordings = new Set<OpenRecording>();
  readonly #writes = new InFlightChanges();
  /** A write of one of their blobs waits for them. */
  readonly #deletions = new Set<Deletion>();
  /** By `hashKey`. */
  readonly #lastDeleted = boundedMap<string, true>(protocolLimits.batchItemsCountMax);
  readonly #pendingDeletes: PendingDeletes;
  readonly #leases: StoredLeases | undefined;
  #changesCount = 0;

  constructor({ store, map, clock, onDeleteLost, leases, pendingDeletesCount }: LocalReplicaDeps) {
    super(store);
    this.#leases = leases;
    this.#pendingDeletes = new PendingDeletes({ clock, onLost: onDeleteLost, count: pendingDeletesCount });
    this.#map = map;
    this.#clock = clock;
  }

  /** Incremented after every write and delete. */
  get changesCount(): number {
    return this.#changesCount;
  }

  record(partition: number): Recording {
    const recording: OpenRecording = { partition, written: new Set(), deleted: new Set() };
    this.#recordings.add(recording);
    return { ...recording, stop: () => void this.#recordings.delete(recording) };
  }

  /** Whether the blob is among the last `batchItemsCountMax` that this replica was told to delete. */
  wasJustDeleted(hash: BlobHash): boolean {
    return this.#lastDeleted.has(hashKey(hash));
  }

  /** Whether an admitted write to the partition is in flight. */
  isWritten(partition: number): boolean {
    return this.#writes.blobs.some((blob) => partitionOf(this.#map.placement, blob) === partition);
  }

  /** Waits for the admitted writes to the partition that are in flight now. */
  async writesSettled(partition: number): Promise<void> {
    await this.#writes.settled((blob) => partitionOf(this.#map.placement, blob) === partition);
  }

  /** Stores a blob copied from another replica, without the placement check and without recording the write. */
  writeCopy(source: BlobSource, options: WriteOptions): Promise<WriteResult> {
    return this.#counted(this.store.write(source, options));
  }

  writeCopies(blobs: readonly NamedBlob[], options: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    return this.#counted(this.store.writeMany(blobs, options));
  }

  /** Like `writeCopy`, for a record that `write` stores by itself. */
  async writeRecordCopy<T>(hash: BlobHash, write: () => Promise<T>): Promise<T> {
    const written = await this.#counted(write());
    // A cache leases what it is sent.
    const leasing: ReplicaStatOptions = { intent: 'keep', reliedOn: true };
    await this.store.stat([hash], leasing);
    return written;
  }

  /** Like `write`, for a record that `write` stores by itself. */
  writeRecord<T>(hash: BlobHash, write: () => Promise<T>): Promise<T> {
    return this.#admit([hash], () => this.writeRecordCopy(hash, write));
  }

  #counted<T>(change: Promise<T>): Promise<T> {
    return change.finally(() => this.#changesCount++);
  }

  /** Deletes blobs, except those written since the recording began, because their writers rely on this replica. */
  async drop(hashes: readonly BlobHash[], { written }: Pick<Recording, 'written'>): Promise<number> {
    return this.#whileWritersWait(hashes, async (blobs) => {
      await this.#writes.settled((blob) => blobs.has(hashKey(blob)));
      const left = hashes.filter((hash) => !written.has(hashKey(hash)));
      const writing = this.#writtenNow();
      assert(!left.some((hash) => writing.has(hashKey(hash))), 'a replica drops no blob that is being written');
      if (left.length > 0) await this.#counted(this.store.delete(left));
      return left.length;
    });
  }

  async #whileWritersWait<T>(
    hashes: readonly BlobHash[],
    work: (blobs: ReadonlySet<string>) => Promise<T>,
  ): Promise<T> {
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    const deletion = { blobs: new Set(hashes.map(hashKey)), ended };
    this.#deletions.add(deletion);
    try {
      return await work(deletion.blobs);
    } finally {
      this.#deletions.delete(deletion);
      end();
    }
  }

  async prepare(
    transaction: string,
    blobs: readonly BlobHash[],
    cause: DeletionCause = 'unneeded',
  ): Promise<BlobHash[]> {
    if (this.#pendingDeletes.isFull) return [...blobs];
    this.#pendingDeletes.begin(transaction, cause);
    const [stats, standalone] = await Promise.all([
      this.store.stat(blobs),
      this.store.stat(blobs, { intent: 'keep' }),
    ]).catch((error: unknown) => {
      this.#pendingDeletes.end(transaction);
      throw error;
    });
    const written = this.#writtenNow();
    const staying = blobs.filter((blob, at) => {
      // A concurrent write counts as happening after an explicit delete.
      if (cause === 'ordered') return false;
      if (written.has(hashKey(blob)) || this.#pendingDeletes.has(blob)) return true;
      if (cause === 'unneeded') return standalone[at] !== undefined;
      const isCollectable = stats[at] !== undefined && standalone[at] === undefined;
      return isCollectable || this.#leases === undefined || this.#leases.retains(blob, cause.unusedSeconds);
    });
    const deletable = blobs.filter((blob) => !staying.includes(blob));
    if (deletable.length > 0) this.#pendingDeletes.prepare(transaction, deletable);
    else this.#pendingDeletes.end(transaction);
    return staying;
  }

  async commit(transaction: string, unreachable: readonly BlobHash[]): Promise<CommitResult> {
    const cause = this.#pendingDeletes.causeOf(transaction);
    const written = cause === 'ordered' ? new Set() : this.#writtenNow();
    const deletable = this.#pendingDeletes.left(transaction, unreachable).filter((blob) => !written.has(hashKey(blob)));
    const collectableOnly = cause === 'unneeded' || undefined;
    try {
      const existed =
        deletable.length === 0
          ? []
          : await this.#whileWritersWait(deletable, () => this.delete(deletable, { collectableOnly }));
      return {
        deleted: deletable.filter((_, at) => existed[at]),
        aborted: unreachable.filter((blob) => !deletable.includes(blob)),
      };
    } finally {
      this.#pendingDeletes.end(transaction);
    }
  }

  #writtenNow(): ReadonlySet<string> {
    return new Set(this.#writes.blobs.map(hashKey));
  }

  override async stat(hashes: readonly BlobHash[], options?: ReplicaStatOptions): Promise<(BlobStat | undefined)[]> {
    if (options?.reliedOn) this.#leases?.renew(hashes);
    if (options?.intent !== 'hold' && !options?.reliedOn) return super.stat(hashes, options);
    await this.#pendingDeletes.decided(hashes);
    const stats = await super.stat(hashes, options);
    return stats.map((stat, at) => (this.#pendingDeletes.has(hashes[at]!) ? undefined : stat));
  }

  /**
   * Admits a write that a worker thread performs. The worker must call `end` with the written blobs, or without an
   * argument if the write failed. `blobs` is undefined if the hash is not known yet. Fails like `write`.
   */
  async beginWrite(blobs: readonly BlobHash[] | undefined): Promise<BegunWrite> {
    if (blobs === undefined) return { admitted: [0], end: (written = []) => this.#stored(written) };
    return new Promise((resolve, reject) => {
      const write = (admitted: readonly number[]) =>
        new Promise<void>((succeed, fail) => {
          const end = (written?: readonly BlobHash[]) =>
            written === undefined ? fail(new Error('the write has failed')) : succeed();
          resolve({ admitted, end });
        });
      // Once the write is admitted, the worker reports its failures.
      this.#admit(blobs, write).catch(reject);
    });
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect } = options;
    if (expect?.size !== undefined) return this.#admit([expect.hash], () => super.write(source, options));
    // A blob without a full digest is staged on this node, which then replicates it. The upload may take hours, so no
    // hand-off or delete waits for it.
    const written = await super.write(source, options);
    this.#stored([written.digest.hash]);
    return written;
  }

  override async writeMany(
    blobs: readonly NamedBlob[],
    options?: WriteManyOptions,
  ): Promise<(WriteResult | CairnError)[]> {
    const hashes = blobs.map(({ digest }) => digest.hash);
    return this.#admit(hashes, (admitted) => writeAdmitted(blobs, admitted, (some) => super.writeMany(some, options)));
  }

  override async delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    // Record first, so that a concurrent backfill cannot miss the delete.
    this.#record(hashes, 'deleted', 'written');
    for (const hash of hashes) this.#lastDeleted.set(hashKey(hash), true);
    return this.#counted(super.delete(hashes, options));
  }

  /** Called once the blobs are visible. */
  #stored(hashes: readonly BlobHash[]): void {
    this.#changesCount++;
    this.#pendingDeletes.abortFor(hashes);
    this.#record(hashes, 'written', 'deleted');
  }

  #record(hashes: readonly BlobHash[], what: 'written' | 'deleted', opposite: 'written' | 'deleted'): void {
    if (this.#recordings.size === 0) return;
    for (const hash of hashes) {
      const partition = partitionOf(this.#map.placement, hash);
      for (const recording of this.#recordings) {
        if (recording.partition !== partition) continue;
        recording[what].add(hashKey(hash));
        recording[opposite].delete(hashKey(hash));
      }
    }
  }

  #keeps(hash: BlobHash): boolean {
    const { self, placement } = this.#map;
    const { replicas, joining } = placement.partitions[partitionOf(placement, hash)]!;
    return replicas.includes(self) || joining.includes(self);
  }

  /**
   * Starts `write` with the indexes of the blobs that belong on this node and are not being deleted. Waits only until
   * there is at least one such blob; the others are deferred. Fails with `conflict` if none belongs here.
   */
  async #admit<T>(hashes: readonly BlobHash[], write: (admitted: readonly number[]) => Promise<T>): Promise<T> {
    const isReplicaForAny = () => hashes.length === 0 || hashes.some((hash) => this.#keeps(hash));
    const onChange = (listener: () => void) => this.#map.onChange(listener);
    const isFree = (hash: BlobHash) => this.#keeps(hash) && this.#deletionOf(hash) === undefined;
    for (;;) {
      // The sender may have a newer placement, which this node will see shortly.
      if (!(await untilTrue(isReplicaForAny, onChange, this.#clock, clusterLimits.placementLagMilliseconds))) {
        throw new CairnError(
          'conflict',
          `${this.#map.self} is not a replica for these blobs: the sender's placement is outdated`,
        );
      }
      const admitted = hashes.flatMap((hash, at) => (isFree(hash) ? [at] : []));
      if (admitted.length > 0 || hashes.length === 0) return this.#begin(hashes, admitted, write);
      await Promise.race(hashes.flatMap((hash) => this.#deletionOf(hash)?.ended ?? []));
    }
  }

  #begin<T>(
    hashes: readonly BlobHash[],
    admitted: readonly number[],
    write: (admitted: readonly number[]) => Promise<T>,
  ): Promise<T> {
    const some = admitted.length === hashes.length ? hashes : admitted.map((at) => hashes[at]!);
    this.#pendingDeletes.abortFor(some);
    const writing = write(admitted).then((result) => {
      this.#stored(some);
      return result;
    });
    return this.#writes.add(some, writing);
  }

  #deletionOf(hash: BlobHash): Deletion | undefined {
    if (this.#deletions.size === 0) return undefined;
    const key = hashKey(hash);
    return [...this.#deletions].find(({ blobs }) => blobs.has(key));
  }
}
