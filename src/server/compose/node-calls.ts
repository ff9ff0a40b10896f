// The dependencies of the main thread's services for other nodes: AgentService, and the clients' services on the local replica.

import type { ServiceDeps } from '../../api/rpc/rpc-services.js';
import type { AgentDeps } from '../../api/rpc/services/agent-service.js';
import { CairnError } from '../../base/errors.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { ServerConfig } from '../config/config.js';
import { version } from '../version.js';

interface LocalReplicaDeps extends Pick<AgentDeps, 'store' | 'clock' | 'beginHold' | 'savings' | 'steps'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data'>;
  readonly replication: Pick<AgentDeps, 'fill' | 'writesSettled' | 'swept' | 'keyRecords' | 'take'> | undefined;
}

export function agentDepsOf(deps: LocalReplicaDeps): AgentDeps {
  const { config, store, clock, beginHold, replication, savings, steps } = deps;
  const replicated = () => {
    if (replication === undefined)
      throw new CairnError('failed_precondition', 'this node does not hold replicas for other nodes');
    return replication;
  };
  return {
    nodeId: config.nodeId,
    version,
    store,
    clock,
    beginHold,
    savings,
    steps,
    freeBytes: async () => (await diskSpaceOf(config.data)).freeBytes,
    fill: async (...group) => replicated().fill(...group),
    writesSettled: async (...which) => replication?.writesSettled(...which),
    take: async (...blob) => replicated().take(...blob),
    swept: () => replicated().swept(),
    keyRecords: () => replicated().keyRecords(),
  };
}

/** Other nodes may call the services for blobs, which then use the local replica. They may not call those for names and accounts. */
export const withoutNames = {
  refuseDeletion: undefined,
  accounts: undefined,
  kv: undefined,
  treeNames: undefined,
  members: undefined,
  retention: undefined,
  scrub: undefined,
  // A node never opens the files of another, so a blob need not keep its path for it.
  keepPath: async () => undefined,
  delta: undefined,
  namedFiles: undefined,
  readersElsewhere: undefined,
  completeTrees: undefined,
} satisfies Partial<ServiceDeps>;
