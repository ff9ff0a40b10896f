// A `BlobStore` that replicates each blob across the nodes of a cluster. `placement/placement.ts` says on which nodes.
//   - Quorum write: a write is acknowledged when it is durable on a majority of the replicas, or on more if the writer
//     asks for that. Each replica hashes the bytes that it receives.
//   - A replica that missed a write or a delete is marked stale before the acknowledgement, and backfills later.
//   - For a caller that relies on the result, a blob is present if a majority has it. For a reader, any replica is
//     enough.
//   - A read reports a blob as absent only if the unresponsive nodes cannot form a quorum. Otherwise it fails.
// Other nodes may use every node's store concurrently, including the local one.

import { InFlight } from '../../base/async/in-flight.js';
import { unlessCanceled } from '../../base/async/interruptible.js';
import { untilTrue } from '../../base/async/until-true.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, hashKey, toDigest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import { abandonBuffer, returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import type { ByteRange } from '../../base/range.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  NamedBlob,
  OpenOptions,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { storeUsage } from '../../base/store/blob-store.js';
import { deleteReplicas } from './delete/delete-replicas.js';
import { Hedges } from './peers/hedges.js';
import type { NodeStores } from './peers/node-stores.js';
import type { ClusterMap } from './placement/cluster-map.js';
import type { StaleMarks } from './placement/stale-marks.js';
import { awaitQuorum, type NodeCall } from './quorum/await-quorum.js';
import { InFlightChanges } from './quorum/in-flight-changes.js';
import { missesNothing, partitionAt, readersOf } from './quorum/replica-set.js';
import type { Tombstones } from './quorum/tombstones.js';
import { resultAfter } from './quorum/write-outcome.js';
import { findAnywhere, findOnQuorum } from './read/find-replicas.js';
import { type ClusterListOptions, listPartitions } from './read/list-partitions.js';
import { openNearest } from './read/open-nearest.js';
import { NodeWrites } from './write/node-writes.js';
import { spreadBlob, writeBlob } from './write/write-blob.js';
import { type ReplicaWriter, writeManyQuorum, writeQuorum } from './write/write-quorum.js';

export interface ReplicatedStoreDeps {
  readonly map: ClusterMap;
  readonly nodes: NodeStores;
  readonly staleMarks: Pick<StaleMarks, 'mark' | 'staleSince'>;
  readonly tombstones: Pick<Tombstones, 'record' | 'find'>;
  readonly clock: Clock;
  readonly freeBytes?: () => Promise<number>;
}

export class ReplicatedStore implements BlobStore {
  /** What `settled` waits for. */
  readonly changes = new InFlightChanges();
  readonly #deps: ReplicatedStoreDeps & {
    readonly hedges: Hedges;
    readonly changes: InFlightChanges;
    readonly writes: NodeWrites;
  };
  /** What `close` waits for. */
  readonly #inFlight = new InFlight();
  #isClosed = false;

  constructor(deps: ReplicatedStoreDeps) {
    const { map, nodes, clock } = deps;
    const writes = new NodeWrites(map.self, nodes);
    this.#deps = { ...deps, hedges: new Hedges(clock), changes: this.changes, writes };
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    const isReliedOn = options.intent || options.copiesMin;
    return isReliedOn ? findOnQuorum(this.#deps, hashes, options) : findAnywhere(this.#deps, hashes);
  }

  async open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    this.#refuseWhenClosed();
    return openNearest(this.#deps, hash, options);
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    return this.#currentReplica(hash)?.readNow?.(hash, target);
  }

  readRangeNow(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined {
    return this.#currentReplica(digest.hash)?.readRangeNow?.(digest, range, scratch);
  }

  /** This node's replica, unless it may have missed a delete of the blob. */
  #currentReplica(hash: BlobHash): BlobStore | undefined {
    const { map, nodes } = this.#deps;
    const { self } = map;
    if (this.#isClosed || nodes.isBackedOff(self)) return undefined;
    return missesNothing(map, self, partitionAt(map, hash).index) ? nodes.of(self) : undefined;
  }

  /** Writes copy the bytes that are in memory, because a slow replica still reads them after the quorum has responded. */
  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    return this.#inFlight.track(
      writeBlob(this.#deps, source instanceof Uint8Array ? new Uint8Array(source) : source, options),
    );
  }

  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<(WriteResult | CairnError)[]> {
    this.#refuseWhenClosed();
    const memory = takeBuffer(blobs.reduce((sum, { bytes }) => sum + bytes.length, 0));
    try {
      return await this.#inFlight.track(writeManyQuorum(this.#deps, copyBlobs(blobs, memory), options));
    } finally {
      (this.#deps.writes.isReading(memory) ? abandonBuffer : returnBuffer)(memory);
    }
  }

  /** A quorum write that sends no bytes: `write` makes one node store the blob. */
  async writeEach(
    hash: BlobHash,
    options: Pick<WriteOptions, 'collectable' | 'copiesMin' | 'signal'>,
    write: (nodeId: string, signal: AbortSignal) => Promise<WriteResult>,
  ): Promise<WriteResult> {
    this.#refuseWhenClosed();
    const writer: ReplicaWriter = (_store, stopped, nodeId) => write(nodeId, stopped);
    return this.#inFlight.track(writeQuorum(this.#deps, hash, { ...options, lateBytes: 0 }, () => writer));
  }

  /** Replicates a blob that was written only to the local store. */
  async spread(written: WriteResult, options: Pick<WriteOptions, 'collectable' | 'signal'> = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    return resultAfter([written], await this.#inFlight.track(spreadBlob(this.#deps, written, options)));
  }

  async delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    this.#refuseWhenClosed();
    return this.#inFlight.track(deleteReplicas(this.#deps, hashes, options));
  }

  async list(options: ClusterListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    return listPartitions(this.#deps, (partition) => readersOf(this.#deps, partition), options);
  }

  /** An estimate, extrapolated from the nodes that respond. */
  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
    const { map, nodes, clock } = this.#deps;
    const { partitions } = map.placement;
    const names = [...new Set(partitions.flatMap(({ replicas }) => replicas))];
    const attempts = names
      .filter((nodeId) => map.isUp(nodeId))
      .map((nodeId): NodeCall<StoreUsage> => {
        const run = (stopped: AbortSignal) =>
          nodes.call(nodeId, (store) => unlessCanceled(store.usage(), stopped), stopped);
        return { nodeId, run };
      });
    const { done } = await awaitQuorum(attempts, (soFar) => (soFar.done.size > 0 ? 'enough' : 'open'), clock);
    const usages = [...done.values()];
    const replicasPerPartition = partitions.reduce((sum, { replicas }) => sum + replicas.length, 0) / partitions.length;
    const share = usages.length === 0 ? 0 : names.length / usages.length / replicasPerPartition;
    const sum = (of: (usage: StoreUsage) => number) => usages.reduce((total, usage) => total + of(usage), 0);
    const estimate = (of: (usage: StoreUsage) => number) => Math.round(share * sum(of));
    return storeUsage(
      estimate(({ blobs }) => blobs),
      estimate(({ bytes }) => bytes),
      estimate(({ bytes, storedBytes = bytes }) => storedBytes),
      estimate(({ deadBytes = 0 }) => deadBytes),
      estimate(({ stuckBytes = 0 }) => stuckBytes),
    );
  }

  /**
   * Waits until this store uses the given placement or a later one, and then for the writes and deletes of these blobs
   * that are in flight. Fails with `unavailable` if the placement does not arrive in time.
   */
  async settled(blobs: readonly BlobHash[], placementRevision: number): Promise<void> {
    const { map, clock, changes } = this.#deps;
    // A node that is cut off refuses changes until it has the current placement.
    const isKnown = () => this.#isClosed || !map.isCurrent || map.placementRevision >= placementRevision;
    const onChange = (listener: () => void) => map.onChange(listener);
    if (!(await untilTrue(isKnown, onChange, clock, clusterLimits.placementLagMilliseconds))) {
      throw new CairnError('unavailable', `${map.self} has not received the current placement yet`);
    }
    const matching = new Set(blobs.map(hashKey));
    await changes.settled((blob) => matching.has(hashKey(blob)));
  }

  /** Waits for the writes in flight. Does not close the nodes' stores. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#inFlight.settled();
  }

  #refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the store is closed');
  }
}

/** Copies into one allocation, since a batch may have thousands of small blobs. */
function copyBlobs(blobs: readonly NamedBlob[], memory: Uint8Array): NamedBlob[] {
  let end = 0;
  const copy = (bytes: Uint8Array) => {
    memory.set(bytes, end);
    end += bytes.length;
    return memory.subarray(end - bytes.length, end);
  };
  return blobs.map(({ digest, bytes, frame }) => ({
    digest: toDigest(toHash(new Uint8Array(digest.hash)), digest.size),
    bytes: copy(bytes),
    frame: frame && new Uint8Array(frame),
  }));
}
