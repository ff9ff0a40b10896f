// Puts together what answers the other nodes of the cluster: the services and the fastPath that clients use, over this node's own
// store alone, and AgentService.

import type { RequestListener } from '../../api/common/request-listener.js';
import type { HttpHandler } from '../../api/http/http-handler.js';
import type { NodeCalls } from '../../api/listener/dispatcher.js';
import type { RpcDeps } from '../../api/rpc/call/rpc-deps.js';
import { FastPath } from '../../api/rpc/fast-path/fast-path.js';
import { ownMethods } from '../../api/rpc/fast-path/own-methods.js';
import { rpcHandler } from '../../api/rpc/rpc-handler.js';
import { rpcServices, type ServiceDeps } from '../../api/rpc/rpc-services.js';
import type { AgentDeps } from '../../api/rpc/services/agent-service.js';
import type { BlobStore } from '../../base/blob-store.js';
import { CairnError } from '../../base/errors.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { ServerConfig } from '../config/config.js';
import { version } from '../version.js';

interface LocalReplicaDeps extends Pick<AgentDeps, 'store' | 'clock' | 'beginHold'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data'>;
  /** Undefined for a node by itself. */
  readonly copies: Pick<AgentDeps, 'fill' | 'writesSettled' | 'swept' | 'keyRecords' | 'take'> | undefined;
}

export interface NodeCallsDeps {
  readonly config: Pick<ServerConfig, 'lane'>;
  /** What clients are answered with. */
  readonly clients: RpcDeps & ServiceDeps;
  /** This node's own. Nobody asks here what needs its blobs: the calling node has done so. */
  readonly store: BlobStore;
  readonly outboards: ServiceDeps['outboards'];
  readonly admit: RpcDeps['admit'];
  readonly agent: AgentDeps | undefined;
  readonly http: Pick<HttpHandler, 'refuse'>;
}

export function agentParts({ config, store, clock, beginHold, copies }: LocalReplicaDeps): AgentDeps {
  const known = () => {
    if (copies === undefined) throw new CairnError('failed_precondition', 'this node keeps no copies for others');
    return copies;
  };
  return {
    ...{ nodeId: config.nodeId, version, store, clock, beginHold },
    freeBytes: async () => (await diskSpaceOf(config.data)).freeBytes,
    fill: async (...group) => known().fill(...group),
    writesSettled: async (...which) => copies?.writesSettled(...which),
    take: async (...blob) => known().take(...blob),
    swept: () => known().swept(),
    keyRecords: () => known().keyRecords(),
  };
}

export function composeNodeCalls(deps: NodeCallsDeps): NodeCalls {
  const { config, clients, store, outboards, admit, agent, http } = deps;
  const rpcDeps: RpcDeps & ServiceDeps = {
    ...clients,
    ...{ store, outboards, admit, agent },
    keptUntil: undefined,
    refuseDeletion: undefined,
    accounts: undefined,
    watchRevocation: undefined,
    kv: undefined,
    treeNames: undefined,
    members: undefined,
    retention: undefined,
    scrub: undefined,
    readersElsewhere: undefined,
    completeTrees: undefined,
  };
  const fastPath = config.lane ? new FastPath(rpcDeps, ownMethods(rpcDeps)) : undefined;
  const notFound = new CairnError('not_found', 'nodes are answered by RPC alone');
  const refuse: RequestListener = (request, response) => http.refuse(request, response, notFound);
  return { fastPath, handler: rpcHandler(rpcDeps, rpcServices(rpcDeps), refuse, fastPath) };
}
