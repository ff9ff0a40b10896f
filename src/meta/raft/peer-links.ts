// The transport to other nodes. Raft messages go to each peer in order over one stream. They are dropped if its queue
// is full or the stream breaks, which Raft tolerates. Other calls are plain RPCs. A silently dead peer would hold its
// connection forever, so after a period of silence the next message uses a new connection.

import { type Client, type Code, ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { type Clock, sleep } from '../../base/clock.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { mib } from '../../base/units.js';
import { PeerService } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { type Message, messageBytes } from '../../lib/raft/message.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import { SessionManager } from '../session-manager.js';
import { raftMessage } from './raft-messages.js';

/** Bytes of messages queued for one peer. Further messages are dropped. */
const raftPeerQueueBytesMax = 32 * mib;
/** Delay before reconnecting to a peer. */
const raftReconnectMilliseconds = 100;

export interface PeerTls {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface PeerLinksDeps {
  readonly id: NodeId;
  /** Identifies this process. Regenerated at each start. */
  readonly incarnation: string;
  readonly groupId: () => string;
  readonly ownAddress: () => string;
  /** Undefined if the node is not known. */
  readonly addressOf: (id: NodeId) => string | undefined;
  readonly nameOf: (id: NodeId) => string | undefined;
  /** Read again for each connection and reconnection, so the node can renew the certificates in place. */
  readonly tls: PeerTls | undefined;
  readonly clock: Clock;
  /** Called when the stream to a peer fails. Repeats of the same error code are suppressed until `onRestored`. */
  readonly onBroken: (to: NodeId, error: unknown) => void;
  /** Called when a new stream to the peer has stayed up, and the peer has been heard from. */
  readonly onRestored: (to: NodeId) => void;
}

interface Connection {
  readonly client: Client<typeof PeerService>;
  close(): void;
}

export class PeerLinks {
  readonly #connections = new Map<string, Connection>();
  readonly #links = new Map<NodeId, PeerLink>();
  readonly #closing = new AbortController();

  constructor(private readonly deps: PeerLinksDeps) {}

  /** Sends the message, or drops it if it cannot be sent. */
  send(message: Message): void {
    if (this.#closing.signal.aborted) return;
    const { to } = message;
    const address = this.deps.addressOf(to);
    if (address === undefined) return;
    let link = this.#links.get(to);
    if (link?.address !== address) {
      link?.close();
      link = new PeerLink(this.deps, to, address, () => this.clientAt(address));
      this.#links.set(to, link);
    }
    if (link.isSilent) {
      this.#connections.get(address)?.close();
      this.#connections.delete(address);
      link.restart();
    }
    link.send(message);
  }

  /** Records a message from this node, which shows that it is alive. */
  heard(from: NodeId): void {
    this.#links.get(from)?.heard();
  }

  clientAt(address: string): Client<typeof PeerService> {
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      connection = connect(address, this.deps.tls);
      this.#connections.set(address, connection);
    }
    return connection.client;
  }

  /** Closes the links to all nodes but these. */
  keep(ids: ReadonlySet<NodeId>): void {
    for (const [id, link] of this.#links) {
      if (ids.has(id)) continue;
      link.close();
      this.#links.delete(id);
    }
  }

  close(): void {
    this.#closing.abort();
    for (const link of this.#links.values()) link.close();
    for (const connection of this.#connections.values()) connection.close();
  }
}

function connect(address: string, tls: PeerTls | undefined): Connection {
  const baseUrl = `${tls === undefined ? 'http' : 'https'}://${address}`;
  const sessions = new SessionManager(baseUrl, {}, tls);
  const transport = createGrpcTransport({ baseUrl, sessionManager: sessions });
  return { client: createClient(PeerService, transport), close: () => sessions.abort() };
}

/** The link to one peer, with one stream of messages at a time. */
class PeerLink {
  readonly address: string;
  readonly #to: NodeId;
  readonly #client: () => Client<typeof PeerService>;
  readonly #closing = new AbortController();
  /** Aborts the current stream. */
  #ending = new AbortController();
  #aliveAt: number;
  #queue: Message[] = [];
  #queuedBytes = 0;
  #isRunning = false;
  #openedAt = 0;
  /** The last reported error code, while the link is broken. */
  #failure: Code | undefined;
  #wake: () => void = () => {};

  constructor(
    private readonly deps: PeerLinksDeps,
    to: NodeId,
    address: string,
    client: () => Client<typeof PeerService>,
  ) {
    this.#to = to;
    this.address = address;
    this.#client = client;
    this.#aliveAt = deps.clock.monotonic();
  }

  /** Whether the stream is open but the peer has been silent so long that it may be dead. */
  get isSilent(): boolean {
    return this.#isRunning && this.deps.clock.monotonic() - this.#aliveAt > metadataLimits.raftSilenceMilliseconds;
  }

  heard(): void {
    this.#aliveAt = this.deps.clock.monotonic();
    if (this.#failure === undefined || this.#ending.signal.aborted) return;
    if (this.#aliveAt - this.#openedAt < metadataLimits.raftHelloMillisecondsMax) return;
    this.#failure = undefined;
    this.deps.onRestored(this.#to);
  }

  /** Ends the stream. Queued messages go over a new one. */
  restart(): void {
    this.#aliveAt = this.deps.clock.monotonic();
    this.#ending.abort();
    this.#wake();
  }

  send(message: Message): void {
    const bytes = messageBytes(message);
    if (this.#closing.signal.aborted || this.#queuedBytes + bytes > raftPeerQueueBytesMax) return;
    this.#queue.push(message);
    this.#queuedBytes += bytes;
    this.#wake();
    if (!this.#isRunning) void this.#run();
  }

  close(): void {
    this.#closing.abort();
    this.#ending.abort();
    this.#wake();
  }

  /** Keeps a stream open for as long as there is something to send. Never rejects. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    while (!this.#closing.signal.aborted && this.#queue.length > 0) {
      this.#ending = new AbortController();
      const { signal } = this.#ending;
      this.#openedAt = this.deps.clock.monotonic();
      this.#aliveAt = this.#openedAt;
      try {
        await this.#client().exchange(this.#requests(signal), { signal });
      } catch (error) {
        if (!signal.aborted) {
          const { code } = ConnectError.from(error);
          if (code !== this.#failure) this.deps.onBroken(this.#to, error);
          this.#failure = code;
          // By the time the peer can be reached again, old messages would only delay new ones.
          this.#queue = [];
          this.#queuedBytes = 0;
        }
      }
      this.#ending.abort();
      await sleep(this.deps.clock, raftReconnectMilliseconds);
    }
    this.#isRunning = false;
  }

  async *#requests(signal: AbortSignal) {
    const { id, incarnation, groupId, ownAddress, nameOf } = this.deps;
    const [from, to, toName] = [BigInt(id), BigInt(this.#to), nameOf(this.#to) ?? ''];
    yield { hail: { from, to, toName, groupId: groupId(), incarnation, address: ownAddress() } };
    while (!signal.aborted) {
      if (this.#queue.length === 0) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        continue;
      }
      yield { messages: this.#take().map(raftMessage) };
    }
  }

  /** Dequeues as many messages as fit in one request. */
  #take(): Message[] {
    let count = 0;
    let bytes = 0;
    while (count < this.#queue.length && (count === 0 || bytes < metadataLimits.raftMessageBytesMax)) {
      bytes += messageBytes(this.#queue[count++]!);
    }
    this.#queuedBytes -= bytes;
    return this.#queue.splice(0, count);
  }
}
