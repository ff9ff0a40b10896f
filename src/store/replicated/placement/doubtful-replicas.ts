// The replicas that may lack acknowledged changes although no writer has marked them stale.

import { type AddressedNode, sharesAddress } from '../../../cluster/shared-addresses.js';
import type { Placement } from './placement.js';
import type { PartitionReplica } from './stale-marks.js';

/** The node's replicas that it can backfill from another node. */
export function sharedReplicasOf({ partitions }: Placement, nodeId: string): PartitionReplica[] {
  return partitions.flatMap(({ replicas }, partition) =>
    replicas.length > 1 && replicas.includes(nodeId) ? [{ nodeId, partition }] : [],
  );
}

/**
 * Every replica of the node's partitions if it shares its address, and otherwise none. Up to release 0.8.0,
 * such nodes acknowledged each other's writes, and a backfill could read the wrong one, so no replica is known to be current.
 */
export function replicasOfSharedAddress(
  placement: Placement,
  nodes: readonly AddressedNode[],
  nodeId: string,
): PartitionReplica[] {
  if (!sharesAddress(nodes, nodeId)) return [];
  return sharedReplicasOf(placement, nodeId).flatMap(({ partition }) =>
    placement.partitions[partition]!.replicas.map((replica) => ({ nodeId: replica, partition })),
  );
}
