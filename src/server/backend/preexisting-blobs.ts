// Decides whether a node brings blobs into the cluster that no other node may have.

import { settingsIn } from '../../cluster/settings.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { holdsBlobs } from '../../store/replicated/placement/data-nodes.js';
import type { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import type { ServerConfig } from '../config/config.js';
import type { ThisNode } from './this-node.js';

export interface PreexistingBlobsDeps {
  readonly config: Pick<ServerConfig, 'nodeId'>;
  readonly nodeView: ThisNode;
  readonly store: Pick<LocalStore, 'list'>;
}

/** `isHolder` is the state at startup. `hasPreexistingBlobs` turns false once those blobs have reached their replicas. */
export async function preexistingBlobs(deps: PreexistingBlobsDeps, map: FollowedMap) {
  const { rows, nodes, generation } = deps.nodeView;
  const self = deps.config.nodeId;
  // A former replica that rejoins after it was forgotten must not contribute its blobs: they may have been deleted
  // since.
  const wasReplica = generation?.isReplica === true && settingsIn(rows) !== undefined;
  const hasPreexistingBlobs = () => !wasReplica && nodes.find(self)?.capabilities.includes(holdsBlobs) !== false;
  const isInPlacement = map.placement.partitions.some(({ replicas, joining, leaving }) =>
    [...replicas, ...joining, ...leaving].includes(self),
  );
  // Whether this node has blobs from before it joined. A node that is in the placement, and was registered without such
  // blobs, received all its blobs from other nodes.
  const isHolder =
    !wasReplica &&
    (!isInPlacement || hasPreexistingBlobs()) &&
    (settingsIn(rows) === undefined || (await deps.store.list({ limit: 1 })).length > 0);
  return { isHolder, hasPreexistingBlobs };
}
