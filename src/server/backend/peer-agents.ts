// The clients with which a node calls the agent service and the copy service of its peers.

import { transportOver } from '../../client/grpc/connect-transport.js';
import type { AgentClient } from '../../client/services/agent-client.js';
import { CopyClient } from '../../client/services/copy-client.js';
import type { NodeView } from './follow-nodes.js';

export interface PeerAgents {
  /** Throws `unavailable` for an unknown node. */
  agentOf(nodeId: string): AgentClient;
  copiesOf(nodeId: string): CopyClient;
  /** The agents of all other nodes that are online. */
  onlineAgents(): AgentClient[];
}

export function peerAgents(self: string, { nodes, peers }: NodeView): PeerAgents {
  const onlineAgents = () =>
    nodes
      .list()
      .filter(({ nodeId, isOnline }) => isOnline && nodeId !== self)
      .map(({ nodeId }) => peers.agentOf(nodeId));
  return {
    agentOf: (nodeId) => peers.agentOf(nodeId),
    copiesOf: (nodeId) => new CopyClient(transportOver(peers.transportTo(nodeId))),
    onlineAgents,
  };
}
