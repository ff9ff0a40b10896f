// Keeps a server from starting under the id of a running node. It would otherwise record its own store in that node's
// place, and the cluster would count the node's blobs as lost. On a bucket, the two would keep taking the id from each other.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { type FollowNodesDeps, followNodes } from './follow-nodes.js';

/** Throws `already_exists` if the node responds at its registered URL, which may belong to another node by now. */
export async function refuseDuplicateNode(deps: FollowNodesDeps, nodeId: string): Promise<void> {
  const { nodes, peers, close } = await followNodes(deps);
  const timeout = new AbortController();
  const cancel = deps.clock.after(limits.healthPeerMillisecondsMax, () => timeout.abort());
  try {
    const node = nodes.find(nodeId);
    if (!node?.isOnline) return;
    const client = new ClusterClient(transportOver(peers.transportTo(node.url)));
    const responder = await client.nodeHealth(timeout.signal).catch(() => undefined);
    if (responder?.nodeId !== nodeId) return;
    const message = `node id ${JSON.stringify(nodeId)} is in use at ${node.url}: start this server with another --node-id`;
    throw new CairnError('already_exists', message);
  } finally {
    cancel();
    await close();
  }
}
