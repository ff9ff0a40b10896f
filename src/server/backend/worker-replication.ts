// The blobs of a cluster, as a worker uses them: it sends what it is given to the nodes that keep it, and reads from them, like a node of
// its own. Only deletions go by way of the owner's thread, which knows what needs a blob.

import type { BlobStore, DeleteOptions } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { Random } from '../../base/random.js';
import { MaintenanceStore } from '../../cluster/maintenance-store.js';
import { NodeStores } from '../../store/replicated/peers/node-stores.js';
import { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import { StaleMarks } from '../../store/replicated/placement/stale-marks.js';
import { Tombstones } from '../../store/replicated/quorum/tombstones.js';
import { ReadReportingStore } from '../../store/replicated/read-reporting-store.js';
import { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import type { ServerConfig } from '../config/config.js';
import { type FollowNodesDeps, followNodes } from '../open/follow-nodes.js';
import type { ThreadLink } from '../threads/channel.js';
import { linkedKv } from '../threads/kv-proxy.js';

export interface WorkerCopiesDeps extends Pick<FollowNodesDeps, 'logger' | 'tracer'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'durability' | 'cache'> & {
    readonly tls: ServerConfig['raft']['tls'];
  };
  /** This node's own, as nodes use it. */
  readonly own: BlobStore;
  /** Deletes blobs as clients may. */
  readonly deleter: Pick<BlobStore, 'delete'>;
  readonly owner: ThreadLink;
  readonly clock: Clock;
  readonly random: Random;
}

export interface WorkerCopies {
  readonly store: BlobStore;
  readonly settled: ReplicatedStore['settled'];
  /** To be called when nobody uses the store any more. */
  close(): Promise<void>;
}

/** Fails as the metadata does. */
export async function openWorkerCopies(deps: WorkerCopiesDeps): Promise<WorkerCopies> {
  const { config, own, deleter, owner, logger, clock, random, tracer } = deps;
  const self = config.nodeId;
  const kv = linkedKv(owner);
  const opened = await followNodes({
    ...{ logger, kv, clock, random, tracer, durability: config.durability, tls: config.tls },
    token: () => owner.ask('nodeToken', undefined),
  });
  const { rows, nodes, peers } = opened;
  const map = new FollowedMap({ self, rows, nodes });
  const stores = new NodeStores({ of: (nodeId) => (nodeId === self ? own : peers.storeOf(nodeId)), clock });
  const behind = new StaleMarks({ kv, map, clock });
  const tombstones = new Tombstones({ kv, map, random });
  const freeBytes = async () => (await diskSpaceOf(config.data)).freeBytes;
  const replicated = new ReplicatedStore({ map, nodes: stores, behind, tombstones, clock, freeBytes });
  const read = config.cache === undefined ? replicated : new ReadReportingStore(replicated, clock);
  return {
    store: new MaintenanceStore(new ClientsStore(read, deleter), { refuseWrites: () => nodes.refuseWritesOfAll() }),
    settled: (...which) => replicated.settled(...which),
    async close() {
      await read.close();
      map.close();
      await opened.close();
    },
  };
}

class ClientsStore extends ForwardingStore {
  readonly #deleter: Pick<BlobStore, 'delete'>;

  constructor(store: BlobStore, deleter: Pick<BlobStore, 'delete'>) {
    super(store);
    this.#deleter = deleter;
  }

  override delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    return this.#deleter.delete(hashes, options);
  }
}
