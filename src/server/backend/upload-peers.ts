// The open uploads of a node's peers, in a replicated cluster or over a bucket.

import type { UploadPeers } from '../../api/uploads/upload-router.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { UploadRelayClient } from '../../client/services/upload-relay-client.js';
import type { ServerConfig } from '../config/config.js';
import type { NodeView } from './follow-nodes.js';

export function uploadPeers(
  config: Pick<ServerConfig, 'nodeId' | 'durability'>,
  { nodes, peers }: NodeView,
): UploadPeers {
  return {
    list: () => nodes.list().flatMap(({ nodeId, isOnline }) => (isOnline && nodeId !== config.nodeId ? [nodeId] : [])),
    uploadsOf: (nodeId) => new UploadRelayClient(transportOver(peers.transportTo(nodeId)), config.durability),
  };
}
