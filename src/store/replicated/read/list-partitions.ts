// Lists the blobs of a cluster in order of hash. Groups are ranges of hashes, so their lists only have to be joined. Neighbouring groups
// that the same node can list are listed at once.

import type { ListOptions } from '../../../base/blob-store.js';
import { type BlobHash, type Digest, hashesEqual } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { isSilence, type NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { lastBefore, partitionOf } from '../placement/placement.js';
import { canHide, type HidingPlaces } from '../quorum/replica-set.js';

export interface ClusterListOptions extends ListOptions {
  /** Also lists blobs that a failed write has left on fewer nodes than a quorum. */
  readonly everywhere?: true | undefined;
}

export interface ListGroupsDeps {
  readonly map: HidingPlaces & Pick<ClusterMap, 'isUp'>;
  readonly nodes: Pick<NodeStores, 'ask'>;
}

/** `readers` names the nodes that may have blobs of a group, the best first. */
export async function listGroups(
  { map, nodes }: ListGroupsDeps,
  readers: (group: number) => readonly string[],
  { after, limit, collectableOnly, everywhere }: ClusterListOptions,
): Promise<Digest[]> {
  const { placement } = map;
  const found: Digest[] = [];
  const listersOf = (group: number) => {
    const { leaving } = placement.groups[group]!;
    const readable = readers(group).filter((nodeId) => !leaving.includes(nodeId));
    const away = leaving.filter((nodeId) => !map.isUp(nodeId));
    // Nodes that are leaving may have blobs that no other has. One that was lost, and whose place another has taken, has none, unless it
    // brought them along. Who looks for parts that can go may find them another time.
    const mayHide = canHide(map, group, away) || away.some((nodeId) => map.withOldBlobs.includes(nodeId));
    const isNeeded = (nodeId: string) => !away.includes(nodeId) || (mayHide && !collectableOnly);
    const more = everywhere ? readable.filter((nodeId) => map.isUp(nodeId)) : [];
    return { any: readable, all: leaving.filter(isNeeded), more };
  };
  let from = after;
  for (let group = after === undefined ? 0 : partitionOf(placement, after); found.length < limit; ) {
    if (group >= placement.groups.length) break;
    const named = listersOf(group);
    let end = group + 1;
    while (end < placement.groups.length && isSame(named, listersOf(end))) end++;
    const options = { after: from, limit: limit - found.length, collectableOnly };
    const lists = await listsOf(nodes, named, options);
    const last = end === placement.groups.length ? undefined : lastBefore(placement, end);
    found.push(...merged(lists, last).slice(0, options.limit));
    from = last;
    group = end;
  }
  return found;
}

interface Listers {
  /** One of these has to answer. */
  readonly any: readonly string[];
  /** All of these have to. */
  readonly all: readonly string[];
  /** These need not. */
  readonly more: readonly string[];
}

function isSame(a: Listers, b: Listers): boolean {
  return a.any.join() === b.any.join() && a.all.join() === b.all.join() && a.more.join() === b.more.join();
}

async function listsOf(
  nodes: Pick<NodeStores, 'ask'>,
  { any, all, more }: Listers,
  options: ListOptions,
): Promise<Digest[][]> {
  const list = (nodeId: string) => nodes.ask(nodeId, (store) => store.list(options));
  const listIfThere = (nodeId: string) =>
    list(nodeId).catch((error: unknown) => {
      if (!isSilence(error)) throw error;
      return [];
    });
  // The first is asked in any case.
  const others = [...all.map(list), ...more.slice(1).map(listIfThere)];
  // Their failures count once a replica has answered.
  for (const other of others) other.catch(() => {});
  let failure: unknown;
  for (const nodeId of any) {
    try {
      return [await list(nodeId), ...(await Promise.all(others))];
    } catch (error) {
      if (!isSilence(error)) throw error;
      failure = error;
    }
  }
  throw new CairnError('unavailable', 'no node can list these blobs', { cause: failure });
}

/** Joins lists in order, each blob once, up to this hash. */
function merged(lists: readonly (readonly Digest[])[], last: BlobHash | undefined): Digest[] {
  const isWanted = ({ hash }: Digest) => last === undefined || Buffer.compare(hash, last) <= 0;
  const all = lists.flat().filter(isWanted);
  if (lists.length === 1) return all;
  all.sort((a, b) => Buffer.compare(a.hash, b.hash));
  return all.filter(({ hash }, at) => at === 0 || !hashesEqual(hash, all[at - 1]!.hash));
}
