// The pool of connections to the other nodes. Each is opened on first use, and closed when its address no longer
// belongs to a node.

import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { clientLimits } from '../base/limits/client.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { BufferScope } from '../base/node/buffer-scope.js';
import type {
  BlobSource,
  Durability,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../base/store/blob-store.js';
import { writeEach } from '../base/store/write-each.js';
import { batchWrite } from './blobs/batch.js';
import { asCollectable, packBlobs } from './blobs/blob-pack.js';
import { CairnClient } from './cairn-client.js';
import { transportOver } from './grpc/connect-transport.js';
import type { ClientTransport } from './node-transport.js';
import { openPeerTransport, type PeerTransportOptions } from './peer-transport.js';
import { RemoteStore } from './remote-store.js';
import { AgentClient } from './services/agent-client.js';

export interface PeersDeps extends PeerTransportOptions {
  readonly clock: Clock;
  /** Returns undefined for an unknown node. */
  urlOf(nodeId: string): string | undefined;
  /** How durable a write is when it is acknowledged. It is the same on every node. */
  readonly durability: Durability;
}

interface Peer {
  readonly transport: ClientTransport;
  readonly store: RemoteStore;
}

export class Peers {
  /** By URL. */
  readonly #peers = new Map<string, Peer>();

  constructor(private readonly deps: PeersDeps) {}

  /**
   * The node's local replica. Calls fail within seconds if it does not respond. Throws `unavailable` for an unknown
   * node.
   */
  storeOf(nodeId: string): RemoteStore {
    const url = this.deps.urlOf(nodeId);
    if (url === undefined) throw new CairnError('unavailable', `the address of node ${nodeId} is unknown`);
    return this.#peerAt(url).store;
  }

  /** For calls other than blob transfers. */
  transportTo(url: string): ClientTransport {
    return this.#peerAt(url).transport;
  }

  /** Closes the connections to all other addresses. */
  retainOnly(urls: readonly string[]): void {
    for (const [url, { transport }] of this.#peers) {
      if (urls.includes(url)) continue;
      this.#peers.delete(url);
      transport.close();
    }
  }

  close(): void {
    this.retainOnly([]);
  }

  #peerAt(url: string): Peer {
    let peer = this.#peers.get(url);
    if (peer === undefined) {
      const { clock, durability } = this.deps;
      const transport = openPeerTransport(url, this.deps);
      peer = { transport, store: new PeerStore(transport, { clock, durability }) };
      this.#peers.set(url, peer);
    }
    return peer;
  }
}

/** Uses the API between nodes for a blob of unknown digest, which `RemoteStore` would buffer, and to mark chunks, values and frames. */
class PeerStore extends RemoteStore {
  readonly #transport: ClientTransport;
  readonly #durability: Durability;

  constructor(transport: ClientTransport, { clock, durability }: Pick<PeersDeps, 'clock' | 'durability'>) {
    super({ client: new CairnClient(transport, clock), durability });
    this.#transport = transport;
    this.#durability = durability;
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect, collectable, isValue, isFrames } = options;
    const isKnown = source instanceof Uint8Array || expect?.size !== undefined;
    if (isKnown && collectable !== 'chunk' && !isValue && !isFrames) return super.write(source, options);
    const agent = new AgentClient(transportOver(this.#transport));
    const taken = await agent.takeBlob(source instanceof Uint8Array ? [source] : source, options);
    return { ...taken, durability: this.#durability };
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    if (options?.collectable === 'chunk' || options?.isValue) return writeEach(this, blobs, options);
    const bytes = blobs.reduce((sum, blob) => sum + blob.bytes.length, 0);
    const fits = blobs.length <= protocolLimits.batchItemsCountMax && bytes <= clientLimits.batchWriteBytesMax;
    return fits && options?.collectable ? this.#writeChunks(blobs, options) : super.writeMany(blobs, options);
  }

  /** Sends one `BatchWrite`, also for blobs that `RemoteStore` would stream singly. */
  async #writeChunks(blobs: readonly NamedBlob[], { signal }: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const buffers = new BufferScope();
    const pack = asCollectable(packBlobs(blobs, (length) => buffers.take(length)));
    let outcomes: (boolean | CairnError)[] | undefined;
    try {
      outcomes = await batchWrite(this.#transport.call, pack, { signal });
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
