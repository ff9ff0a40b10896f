// What a node knows of its cluster at any moment, without asking.

import { CairnError } from '../../../base/errors.js';
import type { Placement } from './placement.js';

export interface ClusterMap {
  /** The name of this node. */
  readonly self: string;
  readonly placement: Placement;
  /** What was written about the cluster up to this revision of the metadata is known here. */
  readonly revision: number;
  /** The revision of the placement's row; 0 while there is none. */
  readonly placementRevision: number;
  /** False while changes may be missing. The node then takes no writes, and deletes nothing. */
  readonly isCurrent: boolean;
  /** Whether the node is believed to answer. */
  isUp(nodeId: string): boolean;
  /** Whether the node takes new blobs, as it does unless it is down or in maintenance. */
  takesWrites(nodeId: string): boolean;
  /** Why the node takes no writes; undefined if it does. A node that was replaced or forgotten is `gone`. */
  absenceOf(nodeId: string): 'in maintenance' | 'offline' | 'gone' | undefined;
  /** Whether the node may lack blobs of the group, or have some that were deleted. */
  isBehind(nodeId: string, group: number): boolean;
  /** Whether the node has reported how its move of the group went, and waits for the placement to change. */
  hasReported(nodeId: string, group: number): boolean;
  /** Nodes that may have blobs from before they joined, which the others have yet to get. */
  readonly withOldBlobs: readonly string[];
  /** False while a node of release 0.2.0 is registered, which deletes blobs without tombstones. */
  readonly recordsDeletions: boolean;
  /** 0 for this node, 1 for others in its zone, 2 for all others. */
  distance(nodeId: string): number;
  /** Calls back after every change. Returns a function that stops that. */
  onChange(listener: () => void): () => void;
}

export function refuseWhenCutOff({ isCurrent }: Pick<ClusterMap, 'isCurrent'>): void {
  if (!isCurrent) throw cutOff();
}

export function cutOff(): CairnError {
  return new CairnError('unavailable', 'this node is cut off from the metadata of its cluster, and changes nothing');
}
