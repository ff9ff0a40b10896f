// A node's in-memory view of the cluster: the placement, the node states and the stale marks.

import { CairnError } from '../../../base/errors.js';
import type { Placement } from './placement.js';

export interface ClusterMap {
  readonly self: string;
  readonly placement: Placement;
  /** The map reflects all changes up to this revision of the metadata. */
  readonly revision: number;
  /** The revision of the placement's row; 0 while there is none. */
  readonly placementRevision: number;
  /** False while the map may be missing changes. The node then refuses writes and deletes. */
  readonly isCurrent: boolean;
  isUp(nodeId: string): boolean;
  /** Whether the node is online and not in maintenance. */
  acceptsWrites(nodeId: string): boolean;
  /** Why the node takes no writes; undefined if it does. A node that was replaced or forgotten is `gone`. */
  absenceOf(nodeId: string): 'in maintenance' | 'offline' | 'gone' | undefined;
  /** Whether the node may have missed writes or deletes in the partition. */
  isStale(nodeId: string, partition: number): boolean;
  /** Whether the node has reported a move of the partition that the placement does not reflect yet. */
  hasReported(nodeId: string, partition: number): boolean;
  /** Nodes that may have pre-existing blobs: blobs from before they joined, which are not replicated yet. */
  readonly withPreexistingBlobs: readonly string[];
  /** 0 for this node, 1 for others in its zone, 2 for all others. */
  distance(nodeId: string): number;
  /** Calls back after every change. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
}

export function throwIfCutOff({ isCurrent }: Pick<ClusterMap, 'isCurrent'>): void {
  if (!isCurrent) throw cutOff();
}

export function cutOff(): CairnError {
  return new CairnError(
    'unavailable',
    "this node is disconnected from the cluster's metadata, and refuses writes and deletes",
  );
}
