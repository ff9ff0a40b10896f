// One Connect call over a WebSocket, presented as an HTTP/2 stream, so that every handler and check applies to it unchanged.
// The first byte of each message is a marker:
//   M  the headers, first from each side      C  the end of the requests
//   B  a request or a response                S  the end of the responses, with the call's outcome
// The socket is not read between M and the caller's admission. A connection that ends without C interrupts the request.

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Code, ConnectError } from '@connectrpc/connect';
import { codeFromHttpStatus, endStreamFlag, endStreamToJson } from '@connectrpc/connect/protocol-connect';
import { type WebSocket, WebSocketServer } from 'ws';
import type { ByteBudget } from '../../../base/async/byte-budget.js';
import { envelopeHeadBytes, writeEnvelopeHead } from '../../../base/network/envelope.js';
import { kib } from '../../../base/units.js';
import type { HeaderBlock } from '../../../lib/http2/header-block.js';
import type { RequestHeaders } from '../../../lib/http2/request-headers.js';
import type { ServerStream, StreamListener } from '../../../lib/http2/server-stream.js';
import { linger } from '../../common/linger.js';
import { envelopeReader } from '../../rpc/call/envelope-reader.js';
import type { ArrivalDeps } from '../../rpc/call/message-arrival.js';
import { messageLimitsOf } from '../../rpc/call/method-rules.js';
import { callHeaders, type Handshake, protocolError } from './handshake.js';
import { Inbox, type Message } from './inbox.js';

/** Request bytes that the handler has been given, and has not consumed. */
const windowBytes = 256 * kib;
/** Keeps an idle call open at proxies, which wait for 60 s by default, and detects a lost peer while the socket is paused. */
const pingMilliseconds = 25_000;
/** The reads of one frame, each of which has its own overhead. The longest message fits, in packets of 1 KiB. */
const frameReadsCountMax = 17_000;
const normalClosure = 1000;
const unlimited = { bytesMax: Number.POSITIVE_INFINITY, fieldsCountMax: Number.POSITIVE_INFINITY };

export interface WebSocketCallDeps extends ArrivalDeps {
  readonly messageBudget: ByteBudget;
  /** Called when the call's headers have arrived. */
  onStream(stream: ServerStream): void;
  onException(error: unknown): void;
}

/** Responds to the handshake, and takes ownership of its socket. */
export function acceptCall(deps: WebSocketCallDeps, request: IncomingMessage, handshake: Handshake): void {
  const options = {
    noServer: true,
    clientTracking: false,
    maxBufferedChunks: frameReadsCountMax,
    handleProtocols: () => handshake.subprotocol,
  };
  new WebSocketServer(options).handleUpgrade(request, request.socket, Buffer.alloc(0), (webSocket) => {
    new WebSocketCall(deps, request, handshake, webSocket).start();
  });
}

class WebSocketCall implements ServerStream {
  headers: RequestHeaders = {};
  readonly socket: Socket;
  isClosed = false;
  isResponseSent = false;
  readonly #inbox: Inbox;
  #listener: StreamListener | undefined;
  #awaited: 'headers' | 'admission' | 'requests' | 'nothing' = 'headers';
  /** How much of the inbox's message the listener has been given. */
  #givenBytes = 0;
  #untakenBytes = 0;
  #isReadDue = false;
  readonly #envelopes = envelopeReader(unlimited);
  /** The message that is being copied from an envelope. */
  #response: Buffer | undefined;
  #lastSent: 'nothing' | 'headers' | 'end' = 'nothing';
  /** Resolves when the socket has taken all messages so far, or has failed. */
  #flushed: Promise<unknown> = Promise.resolve();
  #cancelPing = () => {};

  constructor(
    private readonly deps: WebSocketCallDeps,
    private readonly request: IncomingMessage,
    private readonly handshake: Handshake,
    private readonly webSocket: WebSocket,
  ) {
    this.socket = request.socket;
    this.#inbox = new Inbox({
      webSocket,
      socket: this.socket,
      clock: deps.clock,
      messageBudget: deps.messageBudget,
      spool: deps.spool,
      limits: messageLimitsOf(handshake.method),
      onMessage: () => this.#readSoon(),
      onFailure: (error) => this.#fail(error),
    });
  }

  start(): void {
    const close = () => this.#close();
    // `ws` reports an invalid frame to the client itself. It ends the socket when the client has closed the WebSocket.
    this.webSocket.on('error', close);
    this.socket.on('finish', close).on('close', close).resume();
    this.#pingLater();
  }

  #pingLater(): void {
    this.#cancelPing = this.deps.clock.after(pingMilliseconds, () => {
      if (this.webSocket.bufferedAmount === 0) this.webSocket.ping();
      this.#pingLater();
    });
  }

  listen(listener: StreamListener): void {
    this.#listener = listener;
  }

  taken(bytes: number): void {
    this.#untakenBytes -= bytes;
    if (bytes > 0) this.#readSoon();
  }

  /** The listener is never called from within one of its own calls. */
  #readSoon(): void {
    if (this.#isReadDue) return;
    this.#isReadDue = true;
    this.#later(() => {
      const inbox = this.#inbox;
      while (inbox.message && this.#awaited !== 'admission' && this.#untakenBytes < windowBytes)
        this.#read(inbox.message);
      this.#isReadDue = false;
    });
  }

  #read({ bytes, isBinary }: Message): void {
    const marker = bytes.toString('latin1', 0, 1);
    if (this.#awaited === 'headers') {
      if (marker !== 'M' || isBinary) throw protocolError('the first message must be text with the marker M');
      this.headers = callHeaders(this.request, this.handshake, bytes.toString('utf8', 1));
      // The message stays in the inbox, and so keeps the socket paused.
      this.#awaited = 'admission';
      this.deps.onStream(this);
    } else if (this.#awaited === 'nothing') {
      throw protocolError('no message may follow C');
    } else if (marker === 'B' && isBinary === this.handshake.isBinary) {
      this.#readRequest(bytes);
    } else if (marker === 'C' && !isBinary && bytes.length === 1) {
      this.#awaited = 'nothing';
      this.#inbox.shift();
      this.#listener?.end();
    } else {
      throw protocolError(`expected a ${this.handshake.isBinary ? 'binary' : 'text'} message B, or the text C`);
    }
  }

  /** Gives the listener the next piece of a message. The head of an envelope takes the place of the marker. */
  #readRequest(message: Buffer): void {
    const start = this.#givenBytes;
    const end = start === 0 ? 1 : Math.min(message.length, start + windowBytes - this.#untakenBytes);
    const piece = start === 0 ? Buffer.allocUnsafe(envelopeHeadBytes) : message.subarray(start, end);
    if (start === 0) writeEnvelopeHead(piece, message.length - 1);
    this.#givenBytes = end === message.length ? 0 : end;
    this.#untakenBytes += piece.length;
    this.#listener?.data(piece);
    if (end === message.length) this.#inbox.shift();
  }

  respond({ fields }: HeaderBlock, isEnd = false): void {
    if (this.isClosed) return;
    const status = Number(fields[':status']);
    if (status === 100) {
      this.#awaited = 'requests';
      this.#inbox.shift();
      this.#readSoon();
    } else if (status === 200 && !isEnd) {
      const own = Object.entries(fields).filter(([name]) => !/^(:|connect-|content-|access-|vary$|date$)/.test(name));
      this.#lastSent = 'headers';
      this.#send(`M${JSON.stringify(own.map((entry) => entry.flat().map(String)))}`);
    } else if (status === 415) {
      this.#fail(new ConnectError('this method is unary: call it over HTTP', Code.Unimplemented));
    } else {
      this.#fail(new ConnectError(`HTTP status ${status}`, codeFromHttpStatus(status)));
    }
  }

  write(bytes: Uint8Array, sent?: () => void): void {
    if (!this.isClosed) this.#sendEnvelopes(bytes);
    if (sent !== undefined) this.#later(sent, this.#flushed);
  }

  #sendEnvelopes(bytes: Uint8Array): void {
    const envelopes = this.#envelopes;
    envelopes.push(bytes);
    while (envelopes.remaining > 0 || envelopes.readHead()) {
      this.#response ??= Buffer.allocUnsafe(1 + envelopes.length);
      const { remaining, flags } = envelopes;
      if (remaining > 0) this.#response.set(envelopes.takeRun(remaining) ?? [], this.#response.length - remaining);
      if (envelopes.remaining > 0) return;
      const isEnd = flags === endStreamFlag;
      if (isEnd) this.#lastSent = 'end';
      this.#response.write(isEnd ? 'S' : 'B');
      this.#send(this.#response, this.handshake.isBinary && !isEnd);
      this.#response = undefined;
    }
  }

  #send(message: Buffer | string, binary = false): void {
    this.#flushed = new Promise((resolve) => this.webSocket.send(message, { binary }, resolve));
  }

  end(_trailers: HeaderBlock | undefined, sent?: () => void): void {
    this.#later(() => {
      if (this.isClosed) return;
      this.isResponseSent = true;
      sent?.();
      this.#close();
    }, this.#flushed);
  }

  reset(): void {
    this.#fail(new ConnectError('the server has aborted the call', Code.Unavailable));
  }

  #later(step: () => void, after: Promise<unknown> = Promise.resolve()): void {
    after.then(step).catch((error) => this.#fail(error));
  }

  /** Ends the call in the handler's place. */
  #fail(cause: unknown): void {
    if (!(cause instanceof ConnectError)) this.deps.onException(cause);
    if (this.isClosed) return;
    const error = cause instanceof ConnectError ? cause : new ConnectError('internal error', Code.Internal);
    if (this.#lastSent === 'nothing') this.#send('M[]');
    if (this.#lastSent !== 'end') this.#send(`S${JSON.stringify(endStreamToJson(new Headers(), error, undefined))}`);
    this.#close();
  }

  #close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#cancelPing();
    this.#inbox.close();
    this.#later(() => this.#listener?.closed());
    const { socket } = this;
    if (socket.destroyed) return;
    this.webSocket.close(normalClosure);
    const [received, giveUp] = [() => socket.bytesRead, () => socket.destroy()];
    socket.once('close', linger(this.deps.clock, received, giveUp));
  }
}
