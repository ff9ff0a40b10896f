// The stored forms of a cluster's blobs: those of the local replica, or else of the first other replica that has the blob.

import { allDone } from '../../../base/async/all-done.js';
import type { BlobHash } from '../../../base/digest.js';
import type { StoredForms } from '../../copy/stored-forms.js';
import { isUnreachable } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionAt } from '../quorum/replica-set.js';

export interface ClusterFormsDeps {
  readonly map: ClusterMap;
  readonly local: StoredForms;
  formsAt(nodeId: string): StoredForms;
}

export function clusterForms(deps: ClusterFormsDeps): StoredForms {
  return {
    describe: (digests) =>
      query(
        deps,
        digests,
        ({ hash }) => hash,
        (forms, some) => forms.describe(some),
      ),
    readFrames: (pieces, buffers) =>
      query(
        deps,
        pieces,
        ({ digest }) => digest.hash,
        (forms, some) => forms.readFrames(some, buffers),
      ),
  };
}

/** Skips nodes that do not respond. The caller then reads the blob plain, and that read reports an outage. */
async function query<Item, Result>(
  { map, local, formsAt }: ClusterFormsDeps,
  items: readonly Item[],
  hashOf: (item: Item) => BlobHash,
  request: (forms: StoredForms, items: readonly Item[]) => Promise<(Result | undefined)[]>,
): Promise<(Result | undefined)[]> {
  const results = await request(local, items);
  const holders = items.map((item) => {
    const { replicas, leaving } = partitionAt(map, hashOf(item)).partition;
    return [...replicas, ...leaving].filter((nodeId) => nodeId !== map.self && map.isUp(nodeId));
  });
  for (let round = 0; ; round++) {
    const open = [...items.keys()].filter((at) => results[at] === undefined && round < holders[at]!.length);
    if (open.length === 0) return results;
    const queryNode = async (nodeId: string) => {
      const indexes = open.filter((at) => holders[at]![round] === nodeId);
      try {
        const found = await request(
          formsAt(nodeId),
          indexes.map((at) => items[at]!),
        );
        for (const [index, at] of indexes.entries()) results[at] = found[index];
      } catch (error) {
        if (!isUnreachable(error)) throw error;
      }
    };
    await allDone<unknown[]>([...new Set(open.map((at) => holders[at]![round]!))].map(queryNode));
  }
}
