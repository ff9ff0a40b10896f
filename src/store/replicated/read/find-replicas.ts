// Existence checks in a cluster. For a reader, a blob is present if any node has it. For a caller that relies on the
// result, it is present only if a quorum has it. A reader gets "absent" only if the unresponsive nodes cannot form a
// quorum.

import type { Clock } from '../../../base/clock.js';
import { type BlobHash, emptyDigest, formatHash, hashesEqual, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { BlobStat, StatOptions } from '../../../base/store/blob-store.js';
import type { ReplicaStore } from '../../../base/store/replica-store.js';
import { isUnreachable } from '../peers/node-stores.js';
import { throwIfCutOff } from '../placement/cluster-map.js';
import { type Partition, partitionOf, quorumSize } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { markStale, type Written } from '../quorum/mark-stale.js';
import { queryReplicas, type Responses } from '../quorum/query-replicas.js';
import {
  mayHideWrite,
  missedBy,
  partitionAt,
  type QuorumView,
  type ReadingOrder,
  type ReplicaSetDeps,
  readingOrderOf,
  verdictBeforeMarking,
  withSlowNearest,
} from '../quorum/replica-set.js';
import { findDeleted, type HideDeletedDeps, isStaleCopy } from './hide-deleted.js';

export interface FindReplicasDeps extends ReplicaSetDeps {
  readonly staleMarks: Pick<StaleMarks, 'mark'>;
  readonly clock: Clock;
}

/** The check for readers. Fails with `unavailable` if a blob was not found but may be on unresponsive nodes. */
export async function findAnywhere(
  deps: FindReplicasDeps & HideDeletedDeps,
  hashes: readonly BlobHash[],
): Promise<(BlobStat | undefined)[]> {
  const { placement, self } = deps.map;
  const map = {
    placement,
    isStale: (nodeId: string, partition: number) => deps.map.isStale(nodeId, partition),
    get withPreexistingBlobs() {
      return deps.map.withPreexistingBlobs;
    },
  };
  // Choose the order once, since node states may change during the rounds.
  const orders = new Map<number, ReadingOrder>();
  for (const hash of hashes) {
    const partition = partitionOf(placement, hash);
    if (!orders.has(partition)) orders.set(partition, readingOrderOf(deps, partition));
  }
  const awayOf = (index: number) => orders.get(partitionOf(placement, hashes[index]!))!.away;
  const stats: (BlobStat | undefined)[] = hashes.map(() => undefined);
  /** The indexes of the blobs not found yet, each with the queried nodes that did not respond. */
  const left = new Map<number, readonly string[]>(hashes.map((_, index) => [index, []]));
  const onStaleNodes: BlobHash[] = [];
  for (const round of ['nearest', 'others', 'away'] as const) {
    const mayBeHidden = (index: number, unresponsive: Iterable<string>) => {
      const notAsked = round === 'away' ? [] : awayOf(index);
      return mayHideBlob(map, hashes[index]!, [...left.get(index)!, ...unresponsive, ...notAsked]);
    };
    const asked = [...left.keys()].filter((index) => round !== 'away' || mayBeHidden(index, awayOf(index)));
    if (asked.length === 0) break;
    const responses = await queryReplicas(
      { ...deps, map },
      asked.map((index) => hashes[index]!),
      (partition) => orders.get(partition)![round],
      (store, some) => store.stat(some),
      ({ values, unresponsive }, at) => {
        if (values.some((stat) => stat !== undefined)) return 'over';
        const isOpen = round === 'nearest' ? unresponsive.has(self) : mayBeHidden(asked[at]!, unresponsive);
        return isOpen ? 'open' : 'enough';
      },
    );
    for (const [at, response] of responses.entries()) {
      const { values, unresponsive } = response;
      const index = asked[at]!;
      const hash = hashes[index]!;
      const isTrusted = (nodeId: string, i: number) => values[i] !== undefined && !isStaleCopy(deps, { hash, nodeId });
      stats[index] = values.find((stat) => stat !== undefined);
      if (stats[index] !== undefined) left.delete(index);
      else if (round !== 'nearest') left.set(index, [...left.get(index)!, ...unresponsive]);
      else if (unresponsive.size > 0) {
        const partition = partitionOf(placement, hash);
        orders.set(partition, withSlowNearest(orders.get(partition)!));
      }
      if (stats[index] !== undefined && !response.responders.some(isTrusted)) onStaleNodes.push(hash);
    }
  }
  for (const [index, unresponsive] of left) throwIfInconclusive(map, hashes[index]!, unresponsive);
  if (onStaleNodes.length === 0) return stats;
  const deleted = await findDeleted(deps, onStaleNodes);
  return stats.map((stat, index) => (deleted.has(hashKey(hashes[index]!)) ? undefined : stat));
}

/**
 * The check for callers that rely on the result. Replicas that lack a blob are marked stale before it is reported
 * present, because its writer may have crashed before marking them. An inconclusive check reports the blob as absent,
 * which costs an extra upload but never loses data.
 */
export async function findOnQuorum(
  deps: FindReplicasDeps,
  hashes: readonly BlobHash[],
  { copiesMin, ...options }: StatOptions,
): Promise<(BlobStat | undefined)[]> {
  const { map } = deps;
  const stats: (BlobStat | undefined)[] = hashes.map(() => undefined);
  const reliedOn = options.protection === undefined || undefined;
  const call = (store: ReplicaStore, some: readonly BlobHash[]) => store.stat(some, { ...options, reliedOn });
  // A blob that a current local replica lacks was never acknowledged.
  const isKnownHere = (partition: number) =>
    map.placement.partitions[partition]!.replicas.includes(map.self) && !map.isStale(map.self, partition);
  const here = await queryReplicas(deps, hashes, (partition) => (isKnownHere(partition) ? [map.self] : []), call);
  const left = hashes.flatMap((_, index) =>
    here[index]!.values.length === 0 || here[index]!.values[0] ? [index] : [],
  );
  // A set, because this node is queried twice if it has become stale meanwhile.
  const holdersAt = (at: number, responses: Responses<BlobStat | undefined>): ReadonlySet<string> =>
    new Set([...holdersIn(here[left[at]!]!), ...holdersIn(responses)]);
  const partitionOfLeft = (at: number) => partitionAt(map, hashes[left[at]!]!).partition;
  const others = await queryReplicas(
    deps,
    left.map((index) => hashes[index]!),
    (partition) => {
      const { replicas, joining } = map.placement.partitions[partition]!;
      const isAsked = (nodeId: string) => !(nodeId === map.self && isKnownHere(partition)) && map.isUp(nodeId);
      return [...replicas, ...joining].filter(isAsked);
    },
    call,
    (responses, at) => {
      const partition = partitionOfLeft(at);
      const needed = quorumSize(partition, { copiesMin });
      const count = countIn(partition, holdersAt(at, responses));
      const isOpen = count < needed && count + countIn(partition, responses.unresponsive) >= needed;
      if (isOpen) return 'open';
      // Only a blob that is reported as present leaves stale marks.
      return count < needed ? 'over' : verdictBeforeMarking(deps, responses.unresponsive);
    },
    { lag: deps.nodes.lag },
  );
  const found = others.flatMap((responses, at) => {
    const partition = partitionOfLeft(at);
    const holders = holdersAt(at, responses);
    if (countIn(partition, holders) < quorumSize(partition, { copiesMin })) return [];
    const index = left[at]!;
    return { index, holders, stat: [...here[index]!.values, ...responses.values].find((stat) => stat !== undefined) };
  });
  // Every store has the empty blob.
  const isEmpty = ({ stat }: (typeof found)[number]) => stat?.size === 0;
  const held = found.filter((each) => !isEmpty(each));
  const verdicts = await markUnlessCutOff(
    deps,
    held.map(({ index, holders }) => ({ hash: hashes[index]!, done: holders })),
  );
  const reliable = [...found.filter(isEmpty), ...held.filter((_, at) => verdicts[at] === true)];
  for (const { index, stat } of reliable) stats[index] = stat;
  const moved = held.filter((_, at) => verdicts[at] === 'moved').map(({ index }) => index);
  if (moved.length === 0) return stats;
  const some = moved.map((index) => hashes[index]!);
  for (const [at, stat] of (await findOnQuorum(deps, some, { copiesMin, ...options })).entries())
    stats[moved[at]!] = stat;
  return stats;
}

function holdersIn({ values, responders }: Responses<BlobStat | undefined>): string[] {
  return responders.filter((_, i) => values[i] !== undefined);
}

function countIn({ replicas }: Partition, nodeIds: ReadonlySet<string>): number {
  return replicas.filter((nodeId) => nodeIds.has(nodeId)).length;
}

/**
 * Returns for each blob whether the caller may rely on it, or `moved` if its replicas have changed since the query. If
 * the metadata is unreachable, only blobs that no replica lacks are reliable.
 */
async function markUnlessCutOff(deps: FindReplicasDeps, held: readonly Written[]): Promise<(boolean | 'moved')[]> {
  const { map } = deps;
  const isEverywhere = ({ hash, done }: Written) => missedBy(map, hash, done, 'write').length === 0;
  try {
    if (!held.every(isEverywhere)) throwIfCutOff(map);
    return (await markStale(deps, held)).map((hasQuorum) => hasQuorum || 'moved');
  } catch (error) {
    if (!isUnreachable(error)) throw error;
    return held.map(isEverywhere);
  }
}

/** Throws if a blob that was not found could be on a quorum of unresponsive nodes. */
export function throwIfInconclusive(map: QuorumView, hash: BlobHash, unresponsive: readonly string[]): void {
  if (!mayHideBlob(map, hash, unresponsive)) return;
  throw new CairnError(
    'unavailable',
    `cannot look up ${formatHash(hash)}: no response from ${unresponsive.join(', ')}`,
  );
}

export function mayHideBlob(map: QuorumView, hash: BlobHash, unresponsive: readonly string[]): boolean {
  return mayHideWrite(map, partitionOf(map.placement, hash), unresponsive) && !hashesEqual(hash, emptyDigest.hash);
}
