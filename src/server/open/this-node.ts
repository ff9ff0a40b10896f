// This node's identity in its cluster, and its view of the other nodes.

import { NodeToken, type NodeTokenDeps } from '../../api/auth/node-tokens.js';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import type { Tracer } from '../../base/tracer.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { KvStore } from '../../meta/kv.js';
import { readStoreId } from '../../store/cas/store-file.js';
import { recordStoreId } from '../../store/replicated/placement/lost-store.js';
import { StoreGeneration } from '../../store/replicated/placement/store-generation.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { followNodes, type NodeView } from './follow-nodes.js';
import { generationFile } from './generation-file.js';

export interface ThisNodeDeps extends Omit<NodeTokenDeps, 'nodeId'> {
  readonly config: Pick<ServerConfig, 'data' | 'nodeId' | 'meta' | 'durability' | 'raft' | 'bucket'>;
  readonly logger: ReturnType<typeof createLogger>;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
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
  const hasBlobs = config.meta !== 'level' && config.bucket === undefined;
  let generation: StoreGeneration | undefined;
  if (hasBlobs && storeId !== undefined) {
    if (await recordStoreId(kv, config.nodeId, storeId)) {
      logger.warn('this node has lost its blobs; it will be backfilled from the other replicas');
    }
    generation = await StoreGeneration.open({
      ...{ kv, clock, clusterId, storeId, nodeId: config.nodeId, file: generationFile(config.data) },
      onRolledBack: (generations) =>
        logger.warn(
          generations,
          'the data directory is an old copy, or a clone of it has run: this node is not a replica until it is backfilled',
        ),
      onFailed: (err) => logger.warn({ err }, "recording the store's generation failed; retrying"),
    });
  }
  const token = new NodeToken({ ...deps, nodeId: config.nodeId });
  const { durability, raft } = config;
  const nodes = await followNodes({
    ...{ logger, kv, clock, random, durability, tracer, tls: raft.tls },
    token: () => token.text(),
  });
  return { ...nodes, token, generation };
}
