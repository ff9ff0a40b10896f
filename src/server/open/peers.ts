// The connections of this node to the others of its cluster. Each is made when it is first needed, and closed when its address
// belongs to no node any more.

import type { BlobSource, Durability, WriteOptions, WriteResult } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { CairnClient } from '../../client/cairn-client.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import type { ClientTransport } from '../../client/node-transport.js';
import { openPeerTransport, type PeerTransportOptions } from '../../client/peer-transport.js';
import { RemoteStore } from '../../client/remote-store.js';
import { AgentClient } from '../../client/services/agent-client.js';

export interface PeersDeps extends PeerTransportOptions {
  readonly clock: Clock;
  /** The URL of a node's ordinary port; undefined for a node that is not known. */
  urlOf(nodeId: string): string | undefined;
  /** What an answered write has reached, on every node. */
  readonly durability: Durability;
}

interface Peer {
  readonly transport: ClientTransport;
  readonly store: RemoteStore;
}

export class Peers {
  readonly #deps: PeersDeps;
  /** By URL. */
  readonly #peers = new Map<string, Peer>();

  constructor(deps: PeersDeps) {
    this.#deps = deps;
  }

  /** The node's own blobs. Calls fail within seconds when it does not answer. `unavailable` for a node that is not known. */
  storeOf(nodeId: string): RemoteStore {
    const url = this.#deps.urlOf(nodeId);
    if (url === undefined) throw new CairnError('unavailable', `nobody knows where the node ${nodeId} is`);
    return this.#peerAt(url).store;
  }

  /** For calls of other services than those for blobs. */
  transportTo(url: string): ClientTransport {
    return this.#peerAt(url).transport;
  }

  /** Closes the connections to all other addresses. */
  keepOnly(urls: readonly string[]): void {
    for (const [url, { transport }] of this.#peers) {
      if (urls.includes(url)) continue;
      this.#peers.delete(url);
      transport.close();
    }
  }

  close(): void {
    this.keepOnly([]);
  }

  #peerAt(url: string): Peer {
    let peer = this.#peers.get(url);
    if (peer === undefined) {
      const { clock, durability } = this.#deps;
      const transport = openPeerTransport(url, this.#deps);
      peer = { transport, store: new PeerStore(transport, { clock, durability }) };
      this.#peers.set(url, peer);
    }
    return peer;
  }
}

/** Sends a stream without a digest as it comes, where a `RemoteStore` would collect it in memory. */
class PeerStore extends RemoteStore {
  readonly #transport: ClientTransport;
  readonly #durability: Durability;

  constructor(transport: ClientTransport, { clock, durability }: Pick<PeersDeps, 'clock' | 'durability'>) {
    super({ client: new CairnClient(transport, clock), durability });
    this.#transport = transport;
    this.#durability = durability;
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect } = options;
    if (source instanceof Uint8Array || expect?.size !== undefined) return super.write(source, options);
    const agent = new AgentClient(transportOver(this.#transport));
    const taken = await agent.takeBlob(source, options);
    return { ...taken, durability: this.#durability };
  }
}
