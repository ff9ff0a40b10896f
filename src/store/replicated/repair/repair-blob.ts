// Repairs one blob: reads all its replicas in full, and rewrites the missing and damaged ones from a good one.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobHash } from '../../../base/digest.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import { type ChunkCondition, isIntactIn } from '../../../cluster/recovery.js';
import { isUnreachable, type NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { openCopy } from './send-blobs.js';

export interface RepairBlobDeps {
  readonly map: Pick<ClusterMap, 'placement' | 'distance' | 'acceptsWrites'>;
  readonly nodes: Pick<NodeStores, 'call'>;
  readonly staleMarks: Pick<StaleMarks, 'mark'>;
}

/** A replica that cannot be rewritten is marked stale, and fetches the blob by backfill later. */
export async function repairBlob(deps: RepairBlobDeps, hash: BlobHash, signal: AbortSignal): Promise<ChunkCondition> {
  const { map, nodes, staleMarks } = deps;
  const partition = partitionOf(map.placement, hash);
  const { replicas, joining, leaving } = map.placement.partitions[partition]!;
  const intact: string[] = [];
  const standalone = new Set<string>();
  const lacking: string[] = [];
  const verify = async (nodeId: string) => {
    try {
      const isIntact = await nodes.call(nodeId, (store) => isIntactIn(store, hash, signal));
      const [kept] = isIntact ? await nodes.call(nodeId, (store) => store.stat([hash], { intent: 'keep' })) : [];
      if (kept !== undefined) standalone.add(nodeId);
      (isIntact ? intact : lacking).push(nodeId);
    } catch (error) {
      throwIfCanceled(signal);
      if (!isUnreachable(error)) lacking.push(nodeId);
    }
  };
  await Promise.all([...replicas, ...joining, ...leaving].map(verify));
  // Prefer a standalone source. A replica that missed a standalone write may have the blob as collectable, and copies
  // of that could be garbage-collected.
  const isCollectable = (nodeId: string) => Number(!standalone.has(nodeId));
  const [source] = intact.sort((a, b) => isCollectable(a) - isCollectable(b) || map.distance(a) - map.distance(b));
  if (source === undefined) return { isIntact: false, mendedCopies: 0 };
  const wanting = lacking.filter((nodeId) => !leaving.includes(nodeId));
  const repaired: string[] = [];
  for (const nodeId of wanting.filter((each) => map.acceptsWrites(each))) {
    if (await copyTo(deps, nodeId, source, hash, signal)) repaired.push(nodeId);
  }
  const missed = wanting.filter((nodeId) => !repaired.includes(nodeId));
  await staleMarks.mark(() => missed.map((nodeId) => ({ nodeId, partition })));
  return { isIntact: true, mendedCopies: repaired.length };
}

async function copyTo(
  { nodes }: RepairBlobDeps,
  nodeId: string,
  source: string,
  hash: BlobHash,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    const copy = await nodes.call(source, (store) => openCopy(store, hash));
    if (copy === undefined) return false;
    const { handle, collectable } = copy;
    try {
      await nodes.call(nodeId, (store) =>
        store.write(blobPieces(handle), { expect: handle.digest, collectable, signal }),
      );
    } finally {
      await handle.close();
    }
    // A cluster-wide delete may have overtaken the transfer.
    const [left] = await nodes.call(source, (store) => store.stat([hash]));
    if (left === undefined) await nodes.call(nodeId, (store) => store.delete([hash]));
    return left !== undefined;
  } catch {
    throwIfCanceled(signal);
    return false;
  }
}
