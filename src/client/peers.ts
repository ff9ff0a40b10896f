// The pool of connections to the other nodes. Each is opened on first use, and closed when its node leaves or changes
// its address. The lookups and key writes of one event loop turn share a call, which costs far more than its items.
// Their arguments are copied, because a caller that has its quorum stops waiting, and may reuse its memory.

import { BatchedCalls } from '../base/async/batched-calls.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, toHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { clientLimits } from '../base/limits/client.js';
import { clusterLimits } from '../base/limits/cluster.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { BufferScope } from '../base/node/buffer-scope.js';
import type {
  BlobSource,
  BlobStat,
  Durability,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../base/store/blob-store.js';
import type { KeyRecord } from '../base/store/key-record-store.js';
import type { ReplicaStatOptions } from '../base/store/replica-store.js';
import { writeEach } from '../base/store/write-each.js';
import { batchWrite } from './blobs/batch.js';
import { asCollectable, packBlobs } from './blobs/blob-pack.js';
import { CairnClient } from './cairn-client.js';
import { transportOver } from './grpc/connect-transport.js';
import type { ClientTransport } from './node-transport.js';
import { openPeerTransport, type PeerTransportOptions } from './peer-transport.js';
import { RemoteStore, statFlagsOf } from './remote-store.js';
import { AgentClient } from './services/agent-client.js';

export interface PeersDeps extends PeerTransportOptions {
  readonly clock: Clock;
  /** Returns undefined for an unknown node. */
  urlOf(nodeId: string): string | undefined;
  /** How durable a write is when it is acknowledged. The health report names a node that differs. */
  readonly durability: Durability;
}

interface Peer {
  readonly url: string;
  readonly transport: ClientTransport;
  readonly store: RemoteStore;
  readonly agent: AgentClient;
}

export class Peers {
  /** By node id. */
  readonly #peers = new Map<string, Peer>();

  constructor(private readonly deps: PeersDeps) {}

  /**
   * The node's local replica. Calls fail within seconds if it does not respond. Throws `unavailable` for an unknown
   * node.
   */
  storeOf(nodeId: string): RemoteStore {
    return this.#peerOf(nodeId).store;
  }

  /** Throws `unavailable` for an unknown node. */
  agentOf(nodeId: string): AgentClient {
    return this.#peerOf(nodeId).agent;
  }

  /** For calls other than blob transfers. Throws `unavailable` for an unknown node. */
  transportTo(nodeId: string): ClientTransport {
    return this.#peerOf(nodeId).transport;
  }

  /** Closes the connections to the nodes that have left or changed their address. */
  closeOutdated(): void {
    for (const [nodeId, { url }] of this.#peers) if (this.deps.urlOf(nodeId) !== url) this.#closePeer(nodeId);
  }

  close(): void {
    for (const nodeId of this.#peers.keys()) this.#closePeer(nodeId);
  }

  #closePeer(nodeId: string): void {
    this.#peers.get(nodeId)?.transport.close();
    this.#peers.delete(nodeId);
  }

  #peerOf(nodeId: string): Peer {
    const url = this.deps.urlOf(nodeId);
    if (url === undefined) throw new CairnError('unavailable', `the address of node ${nodeId} is unknown`);
    let peer = this.#peers.get(nodeId);
    if (peer?.url !== url) {
      this.#closePeer(nodeId);
      const { clock, durability } = this.deps;
      const transport = openPeerTransport({ nodeId, url }, this.deps);
      const agent = new PeerAgent(transportOver(transport));
      peer = { url, transport, agent, store: new PeerStore(transport, agent, { clock, durability }) };
      this.#peers.set(nodeId, peer);
    }
    return peer;
  }
}

const copyOf = (hash: BlobHash) => toHash(new Uint8Array(hash));

class PeerAgent extends AgentClient {
  readonly #limits = { countMax: clusterLimits.keyRecordsPerCallCountMax };
  readonly #reads = new BatchedCalls((keys: readonly BlobHash[]) => super.readNotes(keys), this.#limits);
  readonly #merges = new BatchedCalls(
    (records: readonly KeyRecord[]) => super.mergeNotes(records).then(() => []),
    this.#limits,
  );

  override readNotes(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    return this.#reads.add(keys.map(copyOf));
  }

  override async mergeNotes(records: readonly KeyRecord[]): Promise<void> {
    const copies = records.map(({ key, bytes }) => ({ key: copyOf(key), bytes: new Uint8Array(bytes) }));
    try {
      await this.#merges.add(copies);
    } catch (error) {
      if (errorCode(error) !== 'conflict') throw error;
      // The record whose partition has moved may be another caller's.
      await super.mergeNotes(copies);
    }
  }
}

/** Uses the API between nodes for a blob of unknown digest, which `RemoteStore` would buffer, and to mark chunks, values and frames. */
class PeerStore extends RemoteStore {
  readonly #transport: ClientTransport;
  readonly #durability: Durability;
  /** By the options that the lookups of a batch share. */
  readonly #lookups = new Map<string, BatchedCalls<BlobHash, BlobStat | undefined>>();

  constructor(
    transport: ClientTransport,
    private readonly agent: AgentClient,
    { clock, durability }: Pick<PeersDeps, 'clock' | 'durability'>,
  ) {
    super({ client: new CairnClient(transport, clock), durability });
    this.#transport = transport;
    this.#durability = durability;
  }

  override stat(hashes: readonly BlobHash[], options: ReplicaStatOptions = {}): Promise<(BlobStat | undefined)[]> {
    // A check reads its blobs, which would delay the other lookups.
    if (options.verifies) return super.stat(hashes, options);
    const name = Object.values(statFlagsOf(options)).join();
    const batch = this.#lookups.getOrInsertComputed(
      name,
      () => new BatchedCalls((all) => super.stat(all, options), { countMax: protocolLimits.batchItemsCountMax }),
    );
    return batch.add(hashes.map(copyOf));
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect, collectable, isValue, isFrames } = options;
    const isKnown = source instanceof Uint8Array || expect?.size !== undefined;
    if (isKnown && collectable !== 'chunk' && !isValue && !isFrames) return super.write(source, options);
    const taken = await this.agent.takeBlob(source instanceof Uint8Array ? [source] : source, options);
    return { ...taken, durability: this.#durability };
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    if (options?.collectable === 'chunk' || options?.isValue) return writeEach(this, blobs, options);
    const bytes = blobs.reduce((sum, blob) => sum + blob.bytes.length, 0);
    const fits = blobs.length <= protocolLimits.batchItemsCountMax && bytes <= clientLimits.batchWriteBytesMax;
    return fits ? this.#writeBatch(blobs, options) : super.writeMany(blobs, options);
  }

  /** Sends one `BatchWrite`, also for blobs that `RemoteStore` would stream singly. */
  async #writeBatch(
    blobs: readonly NamedBlob[],
    { collectable, signal }: WriteManyOptions = {},
  ): Promise<(WriteResult | CairnError)[]> {
    const buffers = new BufferScope();
    const pack = packBlobs(blobs, (length) => buffers.take(length));
    let outcomes: (boolean | CairnError)[] | undefined;
    try {
      outcomes = await batchWrite(this.#transport.call, collectable ? asCollectable(pack) : pack, { signal });
    } finally {
      // Only a response for each blob shows that the socket has finished with the request.
      buffers.end(outcomes !== undefined);
    }
    const durability = this.#durability;
    return outcomes.map((existed, at) =>
      existed instanceof CairnError ? existed : { digest: blobs[at]!.digest, existed, durability },
    );
  }
}
