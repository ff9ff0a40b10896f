// Quorum writes. A blob is sent to all its replicas and joining nodes. The write is acknowledged once it is durable on
// a quorum, and the nodes that missed it are marked stale. Bytes in memory must not change or be reused afterwards,
// because a late write still reads them.

import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type {
  BlobStore,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../../base/store/blob-store.js';
import { throwIfCutOff } from '../placement/cluster-map.js';
import { majority, quorumSize } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { awaitQuorum, type NodeCall, type Verdict, verdictOnAll } from '../quorum/await-quorum.js';
import type { InFlightChanges } from '../quorum/in-flight-changes.js';
import { markAfterLateChange, markStale } from '../quorum/mark-stale.js';
import { hasSkipped, partitionAt, type ReplicaSetDeps, writersOf } from '../quorum/replica-set.js';
import type { Tombstones } from '../quorum/tombstones.js';
import { failureOf, hasMoved, resultAfter, resultOf, verdictOn } from '../quorum/write-outcome.js';
import type { NodeWrites } from './node-writes.js';

export interface QuorumWriteDeps extends ReplicaSetDeps {
  readonly staleMarks: Pick<StaleMarks, 'mark'>;
  readonly tombstones: Pick<Tombstones, 'record'>;
  readonly clock: Clock;
  readonly changes: InFlightChanges;
  readonly writes: NodeWrites;
  /** The free space on this node's disk. Undefined for a store without a disk. */
  readonly freeBytes?: () => Promise<number>;
}

export type ReplicaWriter = (store: BlobStore, signal: AbortSignal, nodeId: string) => Promise<WriteResult>;

export interface QuorumWriteOptions extends Pick<WriteOptions, 'collectable' | 'isValue' | 'signal' | 'copiesMin'> {
  /** Set for a stream that all nodes read together. It can be read only once, so the write is not retried. */
  readonly isLockstep?: boolean;
  /** The size of the blob if it is in memory, so that a late write can finish. */
  readonly lateBytes?: number;
}

/** Called with the target nodes before any write begins. `isQuorum` tells whether the write needs no nodes but these. */
export type WriterFor = (
  nodeIds: readonly string[],
  isQuorum: (nodeIds: readonly string[]) => boolean,
) => ReplicaWriter;

export function writeQuorum(
  deps: QuorumWriteDeps,
  hash: BlobHash,
  options: QuorumWriteOptions,
  writerFor: WriterFor,
): Promise<WriteResult> {
  return deps.changes.add([hash], writeToAll(deps, hash, options, writerFor));
}

async function writeToAll(
  deps: QuorumWriteDeps,
  hash: BlobHash,
  options: QuorumWriteOptions,
  writerFor: WriterFor,
  isRetry = false,
): Promise<WriteResult> {
  const { map, nodes, clock } = deps;
  const { signal, isLockstep, lateBytes } = options;
  const { placementRevision } = map;
  const { partition } = partitionAt(map, hash);
  const needed = quorumSize(partition, options);
  const targets = writersOf(deps, partition, needed, isRetry);
  const write = writerFor(
    targets,
    (some) => partition.replicas.filter((nodeId) => some.includes(nodeId)).length >= needed,
  );
  const attempts = targets.map((nodeId): NodeCall<WriteResult> => {
    const run = (stopped: AbortSignal) => nodes.call(nodeId, (store) => write(store, stopped, nodeId), stopped);
    return { nodeId, run };
  });
  const outcomes = await awaitQuorum(attempts, (soFar) => verdictOn(partition, needed, soFar), clock, {
    signal,
    lag: nodes.lag,
    isLockstep,
    lateBytes,
    onLateEnd: (nodeId) => markAfterLateChange(deps, nodeId, [hash]),
  });
  const isEnough = verdictOn(partition, needed, outcomes) === 'enough';
  if (!isEnough && !isRetry && !isLockstep && (hasSkipped(deps, partition, outcomes) || hasMoved(outcomes))) {
    if (hasMoved(outcomes)) await nextPlacementAfter(deps, placementRevision);
    return resultAfter(outcomes.done.values(), await writeToAll(deps, hash, options, writerFor, true));
  }
  // Mark stale replicas even if the writer wanted more than a majority: other callers can find the blob and rely on it.
  if (verdictOn(partition, majority(partition), outcomes) === 'enough') {
    throwIfCutOff(map);
    const [hasQuorum] = await markStale(deps, [{ hash, done: outcomes.done }]);
    if (!hasQuorum) {
      const result = await writeToAll(deps, hash, options, () => copyFrom(deps, outcomes.done, options), isRetry);
      return resultAfter(outcomes.done.values(), result);
    }
  }
  if (!isEnough) throw failureOf(outcomes.failed, signal);
  return resultOf(partition, outcomes.done);
}

/** Writes to new replicas after a placement change, from a finished replica because the source may be consumed. */
function copyFrom(
  { nodes }: QuorumWriteDeps,
  done: ReadonlyMap<string, WriteResult>,
  { collectable, isValue }: QuorumWriteOptions,
): ReplicaWriter {
  const [[holder, { digest }]] = [...done] as [[string, WriteResult]];
  return async (store, stopped, nodeId) => {
    const written = done.get(nodeId);
    if (written !== undefined && (await store.stat([digest.hash]))[0] !== undefined) return written;
    const handle = await nodes.call(holder, (theirs) => theirs.open(digest.hash));
    if (handle === undefined) throw new CairnError('conflict', 'the blob was deleted while it was being copied');
    const copied = store.write(blobPieces(handle), { expect: digest, collectable, isValue, signal: stopped });
    return copied.finally(() => handle.close());
  };
}

/** The quorum write for a batch of blobs in memory, with one call per node. */
export function writeManyQuorum(
  deps: QuorumWriteDeps,
  blobs: readonly NamedBlob[],
  options: WriteManyOptions,
): Promise<(WriteResult | CairnError)[]> {
  const hashes = blobs.map(({ digest }) => digest.hash);
  return deps.changes.add(hashes, writeManyToAll(deps, blobs, options, false));
}

async function writeManyToAll(
  deps: QuorumWriteDeps,
  blobs: readonly NamedBlob[],
  options: WriteManyOptions,
  isLast: boolean,
): Promise<(WriteResult | CairnError)[]> {
  const { collectable, isValue, areVerified, signal } = options;
  if (signal?.aborted) return blobs.map(() => failureOf(new Map(), signal));
  const { map, writes, clock } = deps;
  const { placementRevision } = map;
  const refused: (CairnError | undefined)[] = [];
  /** The indexes of the blobs, by target node. */
  const batches = new Map<string, number[]>();
  const partitions = blobs.map(({ digest }) => partitionAt(map, digest.hash).partition);
  const needed: number[] = [];
  for (const [index, partition] of partitions.entries()) {
    try {
      needed[index] = quorumSize(partition, options);
      for (const nodeId of writersOf(deps, partition, needed[index], isLast)) {
        batches.getOrInsert(nodeId, []).push(index);
      }
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      refused[index] = error;
    }
  }
  const perBlob = blobs.map(() => ({ done: new Map<string, WriteResult>(), failed: new Map<string, unknown>() }));
  const attempts = [...batches].map(([nodeId, batch]): NodeCall<void> => {
    const some = batch.map((index) => blobs[index]!);
    const run = async (stopped: AbortSignal) => {
      try {
        const results = await writes.writeMany(nodeId, some, { collectable, isValue, areVerified, signal: stopped });
        for (const [at, result] of results.entries()) {
          const { done, failed } = perBlob[batch[at]!]!;
          if (result instanceof CairnError) failed.set(nodeId, result);
          else done.set(nodeId, result);
        }
      } catch (error) {
        for (const index of batch) perBlob[index]!.failed.set(nodeId, error);
        throw error;
      }
    };
    return { nodeId, run };
  });
  const judge = (at: number): Verdict =>
    refused[at] === undefined ? verdictOn(partitions[at]!, needed[at]!, perBlob[at]!) : 'over';
  // Ignores the writer's signal: replicas that miss a blob must be marked stale even if the writer has canceled.
  await awaitQuorum(attempts, () => verdictOnAll(blobs.length, judge), clock, {
    lag: deps.nodes.lag,
    lateBytes: blobs.reduce((sum, { bytes, frame }) => sum + bytes.length + (frame?.length ?? 0), 0),
    onLateEnd: (nodeId) =>
      markAfterLateChange(
        deps,
        nodeId,
        blobs.map(({ digest }) => digest.hash),
      ),
  });
  throwIfCutOff(map);
  const results = perBlob.map(({ done, failed }, at): WriteResult | CairnError => {
    const refusal = refused[at];
    if (refusal !== undefined) return refusal;
    const partition = partitions[at]!;
    return verdictOn(partition, needed[at]!, { done, failed }) === 'enough'
      ? resultOf(partition, done)
      : failureOf(failed, signal);
  });
  const withQuorum = perBlob.flatMap((result, at) =>
    verdictOn(partitions[at]!, majority(partitions[at]!), result) === 'enough' ? [at] : [],
  );
  const written = withQuorum.map((at) => ({ hash: blobs[at]!.digest.hash, done: perBlob[at]!.done }));
  const stillHaveQuorum = await markStale(deps, written);
  const failed = results.flatMap((result, at) => (result instanceof CairnError && !refused[at] ? [at] : []));
  const mayGoNow = (at: number) => hasSkipped(deps, partitions[at]!, perBlob[at]!) || hasMoved(perBlob[at]!);
  const left = withQuorum.filter((_, i) => !stillHaveQuorum[i]);
  const again = [...new Set([...left, ...(isLast ? [] : failed.filter(mayGoNow))])];
  if (again.length === 0) return results;
  if (again.some((at) => hasMoved(perBlob[at]!))) await nextPlacementAfter(deps, placementRevision);
  const some = again.map((at) => blobs[at]!);
  for (const [i, result] of (await writeManyToAll(deps, some, options, true)).entries()) {
    const at = again[i]!;
    results[at] = result instanceof CairnError ? result : resultAfter(perBlob[at]!.done.values(), result);
  }
  return results;
}

/** Waits for a placement newer than `revision`, up to a timeout. */
async function nextPlacementAfter({ map, clock }: QuorumWriteDeps, revision: number): Promise<void> {
  const isLater = () => map.placementRevision > revision;
  await untilTrue(isLater, (listener) => map.onChange(listener), clock, clusterLimits.placementLagMilliseconds);
}
