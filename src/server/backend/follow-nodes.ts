// One thread's view of the cluster's nodes, kept current by a metadata watch, and its connections to them.

import type { Random } from '../../base/random.js';
import { Peers, type PeersDeps } from '../../client/peers.js';
import { Nodes } from '../../cluster/nodes.js';
import { FollowedRows } from '../../meta/followed-rows.js';
import type { KvStore } from '../../meta/kv.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { currentPeerTls } from '../config/peer-tls.js';

export interface FollowNodesDeps extends Pick<PeersDeps, 'clock' | 'token' | 'durability' | 'tracer'> {
  readonly logger: Pick<ReturnType<typeof createLogger>, 'warn'>;
  readonly kv: Pick<KvStore, 'txn' | 'range' | 'watch'>;
  readonly random: Random;
  readonly tls: Pick<ServerConfig['raft'], 'tls' | 'ca'>;
}

export interface NodeView {
  /** The rows of the metadata under `cluster/`. */
  readonly rows: FollowedRows;
  readonly nodes: Nodes;
  readonly peers: Peers;
  close(): Promise<void>;
}

/** Rejects if the metadata cannot be read, or a TLS file is unusable. */
export async function followNodes(deps: FollowNodesDeps): Promise<NodeView> {
  const { logger, kv, clock, random, token, durability, tls, tracer } = deps;
  const currentTls = currentPeerTls(tls);
  const rows = await FollowedRows.open({
    kv,
    clock,
    prefix: 'cluster/',
    onFailed: (err) => logger.warn({ err }, "watching the cluster's metadata failed; retrying"),
  });
  const nodes = new Nodes({ kv, rows, clock, random });
  const peers = new Peers({
    clock,
    durability,
    token,
    tracer,
    urlOf: (nodeId) => nodes.find(nodeId)?.url,
    currentTls,
  });
  nodes.onChange(() => peers.closeOutdated());
  return {
    rows,
    nodes,
    peers,
    async close() {
      nodes.close();
      peers.close();
      await rows.close();
    },
  };
}
