// Quorum writes. A blob is sent to all its replicas and joining nodes. The write is acknowledged once it is durable on
// a quorum, and the nodes that missed it are marked stale.

import { untilTrue } from '../../../base/async/until-true.js';
import { blobPieces } from '../../../base/blob-pieces.js';
import type { BlobStore, NamedBlob, WriteManyOptions, WriteOptions, WriteResult } from '../../../base/blob-store.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { refuseWhenCutOff } from '../placement/cluster-map.js';
import { copiesNeeded, majority } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { type CopyAttempt, gatherCopies, type Verdict, verdictOnAll } from '../quorum/await-quorum.js';
import type { ChangesUnderWay } from '../quorum/in-flight-changes.js';
import { noteMissed } from '../quorum/mark-stale.js';
import { type GroupNodesDeps, groupAt, wakeSpared, writersOf } from '../quorum/replica-set.js';
import type { Tombstones } from '../quorum/tombstones.js';
import { failureOf, hasMoved, resultAfter, resultOf, verdictOn } from '../quorum/write-outcome.js';
import type { NodeWrites } from './node-writes.js';

export interface WriteCopiesDeps extends GroupNodesDeps {
  readonly behind: Pick<StaleMarks, 'note'>;
  readonly tombstones: Pick<Tombstones, 'record'>;
  readonly clock: Clock;
  readonly changes: ChangesUnderWay;
  readonly writes: NodeWrites;
  /** The free space on this node's disk. Undefined for a store without a disk. */
  readonly freeBytes?: () => Promise<number>;
}

/** Writes the blob to one node. */
export type WriteCopy = (store: BlobStore, signal: AbortSignal, nodeId: string) => Promise<WriteResult>;

export interface WriteCopiesOptions extends Pick<WriteOptions, 'collectable' | 'signal' | 'copiesMin'> {
  /** Disables the retry, for example because the source can be read only once. */
  readonly isLast?: boolean;
}

/** `writerFor` is called with the target nodes before any write begins. */
export function writeCopies(
  deps: WriteCopiesDeps,
  hash: BlobHash,
  options: WriteCopiesOptions,
  writerFor: (nodeIds: readonly string[]) => WriteCopy,
): Promise<WriteResult> {
  return deps.changes.add([hash], writeToAll(deps, hash, options, writerFor));
}

async function writeToAll(
  deps: WriteCopiesDeps,
  hash: BlobHash,
  options: WriteCopiesOptions,
  writerFor: (nodeIds: readonly string[]) => WriteCopy,
): Promise<WriteResult> {
  const { map, nodes, clock } = deps;
  const { signal, isLast } = options;
  const { placementRevision } = map;
  const { group } = groupAt(map, hash);
  const needed = copiesNeeded(group, options);
  const targets = writersOf(deps, group, needed);
  const write = writerFor(targets);
  const attempts = targets.map((nodeId): CopyAttempt<WriteResult> => {
    const run = (stopped: AbortSignal) => nodes.ask(nodeId, (store) => write(store, stopped, nodeId), stopped);
    return { nodeId, run };
  });
  const copies = await gatherCopies(attempts, (soFar) => verdictOn(group, needed, soFar), clock, signal);
  const isEnough = verdictOn(group, needed, copies) === 'enough';
  if (!isEnough && !isLast && (wakeSpared(deps, group, copies) || hasMoved(copies))) {
    if (hasMoved(copies)) await nextPlacementAfter(deps, placementRevision);
    return resultAfter(copies.done.values(), await writeToAll(deps, hash, { ...options, isLast: true }, writerFor));
  }
  // Mark stale replicas even if the writer wanted more than a majority: other callers can find the blob and rely on it.
  if (verdictOn(group, majority(group), copies) === 'enough') {
    refuseWhenCutOff(map);
    const [isOnMost] = await noteMissed(deps, [{ hash, done: copies.done }]);
    if (!isOnMost) {
      const result = await writeToAll(deps, hash, options, () => copyFrom(deps, copies.done, options));
      return resultAfter(copies.done.values(), result);
    }
  }
  if (!isEnough) throw failureOf(copies.failed, signal);
  return resultOf(group, copies.done);
}

/**
 * Writes to new replicas after a placement change. Copies from a finished replica, since the source may be consumed.
 */
function copyFrom(
  { nodes }: WriteCopiesDeps,
  done: ReadonlyMap<string, WriteResult>,
  { collectable }: WriteCopiesOptions,
): WriteCopy {
  const [[holder, { digest }]] = [...done] as [[string, WriteResult]];
  return async (store, stopped, nodeId) => {
    const written = done.get(nodeId);
    if (written !== undefined && (await store.stat([digest.hash]))[0] !== undefined) return written;
    const handle = await nodes.ask(holder, (theirs) => theirs.open(digest.hash));
    if (handle === undefined) throw new CairnError('conflict', 'the blob was deleted while it was being copied');
    const copied = store.write(blobPieces(handle), { expect: digest, collectable, signal: stopped });
    return copied.finally(() => handle.close());
  };
}

/** The quorum write for a batch of blobs in memory, with one call per node. */
export function writeManyCopies(
  deps: WriteCopiesDeps,
  blobs: readonly NamedBlob[],
  options: WriteManyOptions,
): Promise<(WriteResult | CairnError)[]> {
  const hashes = blobs.map(({ digest }) => digest.hash);
  return deps.changes.add(hashes, writeManyToAll(deps, blobs, options, false));
}

async function writeManyToAll(
  deps: WriteCopiesDeps,
  blobs: readonly NamedBlob[],
  options: WriteManyOptions,
  isLast: boolean,
): Promise<(WriteResult | CairnError)[]> {
  const { collectable, signal } = options;
  if (signal?.aborted) return blobs.map(() => failureOf(new Map(), signal));
  const { map, writes, clock } = deps;
  const { placementRevision } = map;
  const refused: (CairnError | undefined)[] = [];
  /** The indexes of the blobs, by target node. */
  const batches = new Map<string, number[]>();
  const groups = blobs.map(({ digest }) => groupAt(map, digest.hash).group);
  const needed: number[] = [];
  for (const [index, group] of groups.entries()) {
    try {
      needed[index] = copiesNeeded(group, options);
      for (const nodeId of writersOf(deps, group, needed[index])) {
        const batch = batches.get(nodeId);
        if (batch === undefined) batches.set(nodeId, [index]);
        else batch.push(index);
      }
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      refused[index] = error;
    }
  }
  const results = blobs.map(() => ({ done: new Map<string, WriteResult>(), failed: new Map<string, unknown>() }));
  const attempts = [...batches].map(([nodeId, batch]): CopyAttempt<void> => {
    const some = batch.map((index) => blobs[index]!);
    const run = async (stopped: AbortSignal) => {
      try {
        const answers = await writes.writeMany(nodeId, some, { collectable, signal: stopped });
        for (const [at, answer] of answers.entries()) {
          const { done, failed } = results[batch[at]!]!;
          if (answer instanceof CairnError) failed.set(nodeId, answer);
          else done.set(nodeId, answer);
        }
      } catch (error) {
        for (const index of batch) results[index]!.failed.set(nodeId, error);
        throw error;
      }
    };
    return { nodeId, run };
  });
  const judge = (at: number): Verdict =>
    refused[at] === undefined ? verdictOn(groups[at]!, needed[at]!, results[at]!) : 'over';
  // Ignores the writer's signal: replicas that miss a blob must be marked stale even if the writer has canceled.
  await gatherCopies(attempts, () => verdictOnAll(blobs.length, judge), clock);
  refuseWhenCutOff(map);
  const answers = results.map(({ done, failed }, at): WriteResult | CairnError => {
    const refusal = refused[at];
    if (refusal !== undefined) return refusal;
    const group = groups[at]!;
    return verdictOn(group, needed[at]!, { done, failed }) === 'enough'
      ? resultOf(group, done)
      : failureOf(failed, signal);
  });
  const onMost = results.flatMap((result, at) =>
    verdictOn(groups[at]!, majority(groups[at]!), result) === 'enough' ? [at] : [],
  );
  const written = onMost.map((at) => ({ hash: blobs[at]!.digest.hash, done: results[at]!.done }));
  const areStillOnMost = await noteMissed(deps, written);
  const failed = answers.flatMap((answer, at) => (answer instanceof CairnError && !refused[at] ? [at] : []));
  const mayGoNow = (at: number) => wakeSpared(deps, groups[at]!, results[at]!) || hasMoved(results[at]!);
  const left = onMost.filter((_, i) => !areStillOnMost[i]);
  const again = [...new Set([...left, ...(isLast ? [] : failed.filter(mayGoNow))])];
  if (again.length === 0) return answers;
  if (again.some((at) => hasMoved(results[at]!))) await nextPlacementAfter(deps, placementRevision);
  const some = again.map((at) => blobs[at]!);
  for (const [i, answer] of (await writeManyToAll(deps, some, options, true)).entries()) {
    const at = again[i]!;
    answers[at] = answer instanceof CairnError ? answer : resultAfter(results[at]!.done.values(), answer);
  }
  return answers;
}

/** Waits for a placement newer than `revision`, up to a timeout. */
async function nextPlacementAfter({ map, clock }: WriteCopiesDeps, revision: number): Promise<void> {
  const isLater = () => map.placementRevision > revision;
  await untilTrue(isLater, (listener) => map.onChange(listener), clock, limits.placementLagMilliseconds);
}
