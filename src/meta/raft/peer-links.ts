// The transport to other nodes. Raft messages go to each peer in order over one stream. They are dropped if its queue
// is full or the stream breaks, which Raft tolerates. Other calls are plain RPCs. A silently dead peer would hold its
// connection forever, so after a period of silence the next message uses a new connection.

import { type ClientHttp2Stream, constants } from 'node:http2';
import { type Client, type Code, ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { unlessCanceled } from '../../base/async/interruptible.js';
import { type Clock, sleep } from '../../base/clock.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { mib } from '../../base/units.js';
import { PeerService } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { type Message, messageBytes } from '../../lib/raft/message.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import { encodeExchanged, encodeHail, type Forwarded } from './exchange-codec.js';
import { failureOf, openExchange } from './exchange-stream.js';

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
  /** Called whenever a stream to the peer has ended. */
  readonly onEnded: (to: NodeId) => void;
}

interface Connection {
  readonly client: Client<typeof PeerService>;
  readonly sessions: Http2SessionManager;
}

type Item = Message | Forwarded;

const bytesOf = (item: Item) => ('bytes' in item ? item.bytes.length : messageBytes(item));

export class PeerLinks {
  readonly #connections = new Map<string, Connection>();
  readonly #links = new Map<NodeId, PeerLink>();
  readonly #closing = new AbortController();

  constructor(private readonly deps: PeerLinksDeps) {}

  /** Queues the item. Returns false if it drops it instead. */
  send(to: NodeId, item: Item): boolean {
    const address = this.deps.addressOf(to);
    if (address === undefined || this.#closing.signal.aborted) return false;
    let link = this.#links.get(to);
    if (link?.address !== address) {
      link?.close();
      link = new PeerLink(this.deps, to, address, () => this.#connectionTo(address).sessions);
      this.#links.set(to, link);
    }
    if (link.isSilent) {
      this.#connections.get(address)?.sessions.abort();
      this.#connections.delete(address);
      link.restart();
    }
    return link.send(item);
  }

  /** Records a message from this node, which shows that it is alive. */
  heard(from: NodeId): void {
    this.#links.get(from)?.heard();
  }

  clientAt(address: string): Client<typeof PeerService> {
    return this.#connectionTo(address).client;
  }

  /** Calls over a connection of its own. An idle one would fail for minutes after its link has returned. */
  async callAnew<T>(address: string, call: (client: Client<typeof PeerService>) => Promise<T>): Promise<T> {
    const { client, sessions } = connect(address, this.deps.tls);
    return call(client).finally(() => sessions.abort());
  }

  #connectionTo(address: string): Connection {
    return this.#connections.getOrInsertComputed(address, () => connect(address, this.deps.tls));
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
    for (const connection of this.#connections.values()) connection.sessions.abort();
  }
}

function connect(address: string, tls: PeerTls | undefined): Connection {
  const baseUrl = `${tls === undefined ? 'http' : 'https'}://${address}`;
  const sessions = new Http2SessionManager(baseUrl, {}, tls);
  const transport = createGrpcTransport({ baseUrl, sessionManager: sessions });
  return { client: createClient(PeerService, transport), sessions };
}

/** The link to one peer, with one stream of messages at a time. */
class PeerLink {
  readonly address: string;
  readonly #to: NodeId;
  readonly #sessions: () => Http2SessionManager;
  readonly #closing = new AbortController();
  /** Aborts the current stream. */
  #ending = new AbortController();
  #aliveAt: number;
  #queue: Item[] = [];
  #queuedBytes = 0;
  #isRunning = false;
  #openedAt = 0;
  /** The last reported error code, while the link is broken. */
  #failure: Code | undefined;
  /** Set while the stream is open. */
  #stream: ClientHttp2Stream | undefined;

  constructor(
    private readonly deps: PeerLinksDeps,
    to: NodeId,
    address: string,
    sessions: () => Http2SessionManager,
  ) {
    this.#to = to;
    this.address = address;
    this.#sessions = sessions;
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
  }

  send(item: Item): boolean {
    const bytes = bytesOf(item);
    if (this.#closing.signal.aborted || this.#queuedBytes + bytes > raftPeerQueueBytesMax) return false;
    // A call of its own shows whether the leader refuses the connection, after which a retry is safe.
    const isUp = this.#stream !== undefined && this.#failure === undefined && !this.#ending.signal.aborted;
    if (item.type === 'proposal' && !isUp) return false;
    this.#queuedBytes += bytes;
    if (this.#queue.push(item) === 1) process.nextTick(this.#flush);
    if (!this.#isRunning) void this.#run();
    return true;
  }

  close(): void {
    this.#closing.abort();
    this.#ending.abort();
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
        await this.#exchange(signal);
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
      this.deps.onEnded(this.#to);
      await sleep(this.deps.clock, raftReconnectMilliseconds);
    }
    this.#isRunning = false;
  }

  /** Sends the queue over a new stream, and rejects when that has ended. */
  async #exchange(signal: AbortSignal): Promise<never> {
    const { id, incarnation, groupId, ownAddress, nameOf } = this.deps;
    const opening = openExchange(this.#sessions());
    const failing = opening.then(failureOf, () => {});
    try {
      const stream = await unlessCanceled(opening, signal);
      const [from, to, toName] = [BigInt(id), BigInt(this.#to), nameOf(this.#to) ?? ''];
      stream.write(
        encodeHail({ from, to, toName, groupId: groupId(), incarnation, address: ownAddress(), takesProposals: true }),
      );
      this.#stream = stream.on('drain', this.#flush);
      this.#flush();
      throw await unlessCanceled(failing, signal);
    } finally {
      this.#stream = undefined;
      opening.then((stream) => stream.close(constants.NGHTTP2_CANCEL)).catch(() => {});
    }
  }

  readonly #flush = () => {
    const stream = this.#stream;
    while (this.#queue.length > 0 && stream?.writable && !stream.writableNeedDrain)
      stream.write(encodeExchanged(this.#take()));
  };

  /** Dequeues as many items as fit in one request. */
  #take(): Item[] {
    let count = 0;
    let bytes = 0;
    while (count < this.#queue.length && (count === 0 || bytes < metadataLimits.raftMessageBytesMax)) {
      bytes += bytesOf(this.#queue[count++]!);
    }
    this.#queuedBytes -= bytes;
    return this.#queue.splice(0, count);
  }
}
