// Fans out a query about many blobs or key records, with one request per node.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { isUnreachable, type NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import { awaitQuorum, type NodeCall, type QuorumOptions, type Verdict, verdictOnAll } from './await-quorum.js';

export interface QueryReplicasDeps<Store = BlobStore> {
  readonly map: Pick<ClusterMap, 'placement'>;
  readonly nodes: Pick<NodeStores<Store>, 'call'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
}

export interface Responses<T> {
  readonly values: T[];
  /** The ids of the nodes that responded, in the order of `values`. */
  readonly responders: string[];
  /** The ids of the queried nodes that have not responded. */
  readonly unresponsive: Set<string>;
}

/**
 * Queries each blob on the nodes that `nodesOf` returns for its partition. `judge` gives the verdict for one blob. Once
 * no blob is `open`, the remaining nodes get at most a grace period, and with `lag` their allowance.
 */
export async function queryReplicas<T, Store = BlobStore>(
  { map, nodes, clock }: QueryReplicasDeps<Store>,
  hashes: readonly BlobHash[],
  nodesOf: (partition: number) => readonly string[],
  call: (store: Store, hashes: readonly BlobHash[], nodeId: string) => Promise<readonly T[]>,
  judge: (responses: Responses<T>, index: number) => Verdict = () => 'open',
  options?: Pick<QuorumOptions, 'lag'>,
): Promise<Responses<T>[]> {
  const responses = hashes.map((): Responses<T> => ({ values: [], responders: [], unresponsive: new Set() }));
  const nodesOfPartition = new Map<number, readonly string[]>();
  const requests = new Map<string, number[]>();
  for (const [at, hash] of hashes.entries()) {
    const partition = partitionOf(map.placement, hash);
    const names = nodesOfPartition.getOrInsertComputed(partition, () => nodesOf(partition));
    for (const nodeId of names) {
      responses[at]!.unresponsive.add(nodeId);
      requests.getOrInsert(nodeId, []).push(at);
    }
  }
  const ask = async (nodeId: string, indexes: readonly number[], stopped?: AbortSignal) => {
    const some = indexes.length === hashes.length ? hashes : indexes.map((at) => hashes[at]!);
    const values = await nodes.call(nodeId, (store) => unlessCanceled(call(store, some, nodeId), stopped), stopped);
    for (const [i, at] of indexes.entries()) {
      responses[at]!.values.push(values[i]!);
      responses[at]!.responders.push(nodeId);
      responses[at]!.unresponsive.delete(nodeId);
    }
  };
  const judgeAll = () => verdictOnAll(responses.length, (index) => judge(responses[index]!, index));
  // Nothing can cancel a sole call that decides the outcome, and a signal costs more than a lookup on this node.
  if (requests.size === 0 || (requests.size === 1 && options === undefined && judgeAll() === 'open')) {
    for (const [nodeId, indexes] of requests) await ask(nodeId, indexes).catch(throwUnlessUnresponsive);
    return responses;
  }
  const attempts = [...requests].map(
    ([nodeId, indexes]): NodeCall<void> => ({ nodeId, run: (stopped) => ask(nodeId, indexes, stopped) }),
  );
  const { failed } = await awaitQuorum(attempts, judgeAll, clock, options);
  for (const error of failed.values()) throwUnlessUnresponsive(error);
  return responses;
}

/** One replica whose disk has failed must not fail the queries of the whole cluster. */
function throwUnlessUnresponsive(error: unknown): void {
  const code = errorCode(error);
  if (!isUnreachable(error) && code !== 'canceled' && code !== 'storage') throw error;
}
