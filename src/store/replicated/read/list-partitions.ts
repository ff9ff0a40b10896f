// Lists a cluster's blobs in hash order. Partitions are hash ranges, so their listings are simply concatenated.
// Adjacent partitions with the same nodes are listed in one request.

import { type BlobHash, type Digest, hashesEqual } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { ListOptions } from '../../../base/store/blob-store.js';
import { isUnreachable, type NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { lastBefore, partitionOf } from '../placement/placement.js';
import { mayHideWrite, type QuorumView } from '../quorum/replica-set.js';

export interface ClusterListOptions extends ListOptions {
  /** Also lists blobs that a failed write has left on fewer nodes than a quorum. */
  readonly everywhere?: true | undefined;
}

export interface ListPartitionsDeps {
  readonly map: QuorumView & Pick<ClusterMap, 'isUp'>;
  readonly nodes: Pick<NodeStores, 'call'>;
}

/** `readers` returns the nodes that may have blobs of a partition, best first. */
export async function listPartitions(
  { map, nodes }: ListPartitionsDeps,
  readers: (partition: number) => readonly string[],
  { after, limit, collectableOnly, everywhere }: ClusterListOptions,
): Promise<Digest[]> {
  const { placement } = map;
  const found: Digest[] = [];
  const listersOf = (partition: number) => {
    const { leaving } = placement.partitions[partition]!;
    const readable = readers(partition).filter((nodeId) => !leaving.includes(nodeId));
    const away = leaving.filter((nodeId) => !map.isUp(nodeId));
    // A leaving node may have blobs that no other node has. A lost node that has been replaced has none, except for
    // pre-existing blobs. GC can skip offline nodes, since a later run finds their blobs.
    const mayHide =
      mayHideWrite(map, partition, away) || away.some((nodeId) => map.withPreexistingBlobs.includes(nodeId));
    const isNeeded = (nodeId: string) => !away.includes(nodeId) || (mayHide && !collectableOnly);
    const more = everywhere ? readable.filter((nodeId) => map.isUp(nodeId)) : [];
    return { any: readable, all: leaving.filter(isNeeded), more };
  };
  let from = after;
  for (let partition = after === undefined ? 0 : partitionOf(placement, after); found.length < limit;) {
    if (partition >= placement.partitions.length) break;
    const named = listersOf(partition);
    let end = partition + 1;
    while (end < placement.partitions.length && isSame(named, listersOf(end))) end++;
    const options = { after: from, limit: limit - found.length, collectableOnly };
    const lists = await listsOf(nodes, named, options);
    const last = end === placement.partitions.length ? undefined : lastBefore(placement, end);
    found.push(...merged(lists, last).slice(0, options.limit));
    from = last;
    partition = end;
  }
  return found;
}

interface Listers {
  /** One of these must respond. */
  readonly any: readonly string[];
  /** All of these must respond. */
  readonly all: readonly string[];
  /** These are optional. */
  readonly more: readonly string[];
}

function isSame(a: Listers, b: Listers): boolean {
  return a.any.join() === b.any.join() && a.all.join() === b.all.join() && a.more.join() === b.more.join();
}

async function listsOf(
  nodes: Pick<NodeStores, 'call'>,
  { any, all, more }: Listers,
  options: ListOptions,
): Promise<Digest[][]> {
  const list = (nodeId: string) => nodes.call(nodeId, (store) => store.list(options));
  const listIfReachable = (nodeId: string) =>
    list(nodeId).catch((error: unknown) => {
      if (!isUnreachable(error)) throw error;
      return [];
    });
  // The first optional node is also the first of `any`.
  const others = [...all.map(list), ...more.slice(1).map(listIfReachable)];
  // Their failures are reported only after a replica has responded.
  for (const other of others) other.catch(() => {});
  let failure: unknown;
  for (const nodeId of any) {
    try {
      return [await list(nodeId), ...(await Promise.all(others))];
    } catch (error) {
      if (!isUnreachable(error)) throw error;
      failure = error;
    }
  }
  throw new CairnError('unavailable', 'no replica is available to list these blobs', { cause: failure });
}

/** Merges sorted lists without duplicates, up to and including `last`. */
function merged(lists: readonly (readonly Digest[])[], last: BlobHash | undefined): Digest[] {
  const isWanted = ({ hash }: Digest) => last === undefined || Buffer.compare(hash, last) <= 0;
  const all = lists.flat().filter(isWanted);
  if (lists.length === 1) return all;
  all.sort((a, b) => Buffer.compare(a.hash, b.hash));
  return all.filter(({ hash }, at) => at === 0 || !hashesEqual(hash, all[at - 1]!.hash));
}
