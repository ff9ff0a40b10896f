// This node's identity in its cluster, and its view of the other nodes.

import { NodeToken, type NodeTokenDeps } from '../../api/auth/node-tokens.js';
import { CairnError } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import type { Tracer } from '../../base/monitoring/tracer.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { KvStore } from '../../meta/kv.js';
import { readStoreId } from '../../store/cas/store-file.js';
import { generationFile } from '../../store/replicated/placement/generation-file.js';
import { hasOtherStore, recordStoreId } from '../../store/replicated/placement/lost-store.js';
import { StoreGeneration } from '../../store/replicated/placement/store-generation.js';
import { engineOf, type ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';
import { type FollowNodesDeps, followNodes, type NodeView } from './follow-nodes.js';

export interface ThisNodeDeps extends Omit<NodeTokenDeps, 'nodeId' | 'clock'>, Runtime {
  readonly hasLostRecords: boolean;
  readonly config: Pick<ServerConfig, 'data' | 'nodeId' | 'meta' | 'durability' | 'raft' | 'bucket'>;
  readonly kv: KvStore;
  readonly tracer: Tracer | undefined;
}

export interface ThisNode extends NodeView {
  readonly token: NodeToken;
  /** Undefined unless this node can be a replica. */
  readonly generation: StoreGeneration | undefined;
}

export async function openThisNode(deps: ThisNodeDeps): Promise<ThisNode> {
  const { config, logger, kv, clock, random, tracer } = deps;
  // This also creates the initial cluster settings.
  const clusterId = await ensureClusterId(kv, random);
  const storeId = await readStoreId({ fs: nodeFileSystem, directory: config.data });
  const hasBlobs = engineOf(config).isShared && config.bucket === undefined;
  const token = new NodeToken({ ...deps, nodeId: config.nodeId });
  const { durability, raft } = config;
  const following = { logger, kv, clock, random, durability, tracer, tls: raft, token: () => token.text() };
  if (engineOf(config).isShared && config.bucket !== undefined) await refuseDuplicateNode(following, config.nodeId);
  let generation: StoreGeneration | undefined;
  if (hasBlobs && storeId !== undefined) {
    if (await hasOtherStore(kv, config.nodeId, storeId)) await refuseDuplicateNode(following, config.nodeId);
    if (await recordStoreId(kv, config.nodeId, storeId)) {
      logger.warn('this node has lost its blobs; it will be backfilled from the other replicas');
    }
    generation = await StoreGeneration.open({
      kv,
      clock,
      clusterId,
      storeId,
      nodeId: config.nodeId,
      file: generationFile(config.data),
      hasLostRecords: deps.hasLostRecords,
      onRolledBack: (generations) =>
        logger.warn(
          generations,
          'the data directory is an old copy or has lost records, or a clone of it has run: this node is not a replica until it is backfilled',
        ),
      onFailed: (err) => logger.warn({ err }, "recording the store's generation failed; retrying"),
    });
  }
  return { ...(await followNodes(following)), token, generation };
}

/**
 * Keeps a server from starting under the id of a running node. It would otherwise record its own store in that node's
 * place, and the cluster would count the node's blobs as lost. On a bucket, the two would keep taking the id from each other.
 * Throws `already_exists` if the node responds at its registered URL, which may belong to another node by now.
 */
async function refuseDuplicateNode(deps: FollowNodesDeps, nodeId: string): Promise<void> {
  const { nodes, peers, close } = await followNodes(deps);
  const timeout = new AbortController();
  const cancel = deps.clock.after(healthLimits.healthPeerMillisecondsMax, () => timeout.abort());
  try {
    const node = nodes.find(nodeId);
    if (!node?.isOnline) return;
    const client = new ClusterClient(transportOver(peers.transportTo(nodeId)));
    const responder = await client.nodeHealth(timeout.signal).catch(() => undefined);
    if (responder?.nodeId !== nodeId) return;
    const message = `node id ${JSON.stringify(nodeId)} is in use at ${node.url}: start this server with another --node-id`;
    throw new CairnError('already_exists', message);
  } finally {
    cancel();
    await close();
  }
}
