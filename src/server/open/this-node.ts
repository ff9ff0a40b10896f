// This node's identity in its cluster, and its view of the other nodes.

import { join } from 'node:path';
import { NodeToken, type NodeTokenDeps } from '../../api/auth/node-tokens.js';
import { crc32Text } from '../../base/node/crc32.js';
import type { Tracer } from '../../base/tracer.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from '../../lib/log/small-file.js';
import type { KvStore } from '../../meta/kv.js';
import { readStoreId } from '../../store/cas/store-file.js';
import { hasOtherStore, recordStoreId } from '../../store/replicated/placement/lost-store.js';
import { type GenerationFile, StoreGeneration } from '../../store/replicated/placement/store-generation.js';
import type { ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';
import { followNodes, type NodeView } from './follow-nodes.js';
import { refuseDuplicateNode } from './refuse-duplicate-node.js';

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
  const hasBlobs = config.meta !== 'level' && config.bucket === undefined;
  const token = new NodeToken({ ...deps, nodeId: config.nodeId });
  const { durability, raft } = config;
  const following = { logger, kv, clock, random, durability, tracer, tls: raft.tls, token: () => token.text() };
  if (config.meta !== 'level' && config.bucket !== undefined) await refuseDuplicateNode(following, config.nodeId);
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

const format =
  /^(cluster (\S+)\ngeneration (\d{1,15})\nclean (true|false)\nreplica (true|false)\n)crc ([0-9a-f]{8})\n$/;

/** The file `generation` in a data directory: see `store/replicated/placement/store-generation.ts`. */
function generationFile(directory: string): GenerationFile {
  const path = join(directory, 'generation');
  return {
    async read() {
      const text = (await readSmallFile(nodeFileSystem, path))?.toString() ?? '';
      const [, lines, clusterId, generation, clean, replica, checksum] = format.exec(text) ?? [];
      if (lines === undefined || clusterId === undefined || checksum !== crc32Text(Buffer.from(lines)))
        return undefined;
      return { clusterId, generation: Number(generation), isClean: clean === 'true', isReplica: replica === 'true' };
    },
    write({ clusterId, generation, isClean, isReplica }) {
      const lines = `cluster ${clusterId}\ngeneration ${generation}\nclean ${isClean}\nreplica ${isReplica}\n`;
      return replaceFile(nodeFileSystem, path, Buffer.from(`${lines}crc ${crc32Text(Buffer.from(lines))}\n`));
    },
  };
}
