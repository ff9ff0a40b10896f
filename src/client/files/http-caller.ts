// File API calls over HTTP/1.1, with failover and a bounded keep-alive pool. After a network error, a call is retried
// (see attempts.ts) if it is idempotent or if no server can have received it.

import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { TLSSocket } from 'node:tls';
import { createGunzip } from 'node:zlib';
import { type Clock, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { Route } from '../../base/node/route.js';
import type { Random } from '../../base/random.js';
import { closedError, type PendingCalls } from '../pending-calls.js';
import { type Address, addressOf, hostAndProxyOf } from '../transport/address.js';
import { Attempts } from '../transport/attempts.js';
import {
  authorizationOf,
  type CompressionMode,
  type Credentials,
  type Timeouts,
  tlsOptions,
} from '../transport/connect-options.js';
import { ConnectTimeout, connectionFailure } from '../transport/connection-failure.js';
import { isIntercepted } from '../transport/is-intercepted.js';
import { Link } from '../transport/link.js';
import { openProxyRoute, withProxy } from '../transport/proxy.js';
import { type TokenSource, tokenSourceOf } from '../transport/token-source.js';
import { decompressedBody } from './adaptive-body.js';
import { sendPart } from './compressed-body.js';
import { type FileCalls, type HttpCall, isRepeatable, mayRetry, type StreamedBody } from './http-call.js';
import { allowDirectReads, bodyOf, withOwnBuffers } from './long-body.js';
import { parseData, textOf, type WholeResponse, wholeResponse } from './read-body.js';
import { responseError } from './response-error.js';
import { SocketTraffic } from './socket-traffic.js';

/** The timeouts that a slow call may outlast. A server can be alive although the call is stuck. */
export const livenessProbesCountMax = 10;

export interface HttpCallerOptions extends Credentials, Readonly<Record<keyof Timeouts, number>> {
  /** `HOST:PORT` or URLs, in order of preference. */
  readonly addresses: readonly string[];
  readonly maxConnections: number;
  /** When to use zstd. */
  readonly compression?: CompressionMode | boolean | undefined;
}

interface Call extends HttpCall<StreamedBody> {
  /** Returns the response for any status, instead of throwing for 300 and above. */
  readonly takesAnyStatus?: boolean | undefined;
  /** A download or a slow call depends on this call. It uses a second connection pool, because those can exhaust the first. */
  readonly servesDownload?: boolean | undefined;
  /** The server may work on it for long before it responds. It outlasts the timeout while the server passes a liveness probe. */
  readonly isSlow?: boolean | undefined;
}

/** A response with a status below 300, status 304, or any status with `takesAnyStatus`. */
export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly address: Address;
  /** The caller must consume or destroy it. */
  readonly body: Readable;
}

export class HttpCaller implements FileCalls {
  readonly traffic = new SocketTraffic();
  /** One for all addresses, because the size of a part is chosen before its server. */
  readonly link: Link;
  readonly #options: HttpCallerOptions;
  readonly #attempts: Attempts<Address>;
  readonly #authorization: string | undefined;
  readonly #tokens: TokenSource | undefined;
  readonly #pool: Pool;
  readonly #secondPool: Pool;

  /** Throws `invalid_argument` for an invalid address. */
  constructor(options: HttpCallerOptions, clock: Clock, random: Random) {
    this.#options = options;
    this.link = new Link(options.compression);
    const hasClientCertificate = options.cert !== undefined;
    const addresses = options.addresses.map((url) => withProxy({ ...addressOf(url), hasClientCertificate }));
    this.#attempts = new Attempts(addresses, options, clock, random);
    this.#authorization = authorizationOf(options);
    this.#tokens = tokenSourceOf(options);
    this.#pool = createPool(addresses, options);
    this.#secondPool = createPool(addresses, options);
  }

  get pending(): PendingCalls {
    return this.#attempts.pending;
  }

  /** Rejects with the server's error, or with `unavailable` or `timeout` if no server could be reached. */
  call(call: Call): Promise<HttpResponse> {
    return this.#exchange(call, (response) => response);
  }

  /** `read` is part of each attempt. */
  #exchange<T>(call: Call, read: (response: HttpResponse) => T | Promise<T>): Promise<T> {
    const { signal, partBytes } = call;
    const attempt = (address: Address) =>
      partBytes === undefined
        ? this.#attempt(address, call)
        : sendPart(this.link, call, partBytes, (sent) => this.#attempt(address, sent));
    return this.#attempts.call((address) => attempt(address).then(read), {
      mayRetry: (failure) => mayRetry(call, failure),
      signal,
    });
  }

  /** Returns the `data` field of a JSON response. */
  async data<T>(call: Call): Promise<T> {
    return parseData<T>(await this.whole(call));
  }

  whole(call: Call): Promise<WholeResponse> {
    return this.#exchange(call, (response) => wholeResponse(response, call.signal));
  }

  pause(...after: Parameters<FileCalls['pause']>): Promise<void> {
    return this.#attempts.pause(...after);
  }

  close(): void {
    this.pending.close();
    for (const { http, https, proxyRoutes } of [this.#pool, this.#secondPool]) {
      http.destroy();
      https.destroy();
      for (const route of proxyRoutes.values()) route?.close();
    }
  }

  /** A socket's own timeout cannot limit connecting: Node extends it while a request waits for the TLS handshake. */
  #watchTimeouts(request: ClientRequest, socket: Socket, address: Address): void {
    const { connectTimeoutMilliseconds, timeoutMilliseconds } = this.#options;
    if (!socket.connecting) {
      socket.setTimeout(timeoutMilliseconds);
      return;
    }
    socket.setTimeout(0);
    let isConnected = false;
    const giveUp = () => {
      if (!isConnected) request.destroy(new ConnectTimeout(hostAndProxyOf(address)));
    };
    // If the event loop was blocked, the socket's event may still be queued. As for a socket, 0 disables the timeout.
    const cancel =
      connectTimeoutMilliseconds > 0
        ? systemClock.after(connectTimeoutMilliseconds, () => setImmediate(giveUp))
        : () => {};
    request.once('close', cancel);
    socket.once(connectEventOf(socket), () => {
      isConnected = true;
      cancel();
      socket.setTimeout(timeoutMilliseconds);
    });
  }

  /** A timeout of the socket ends the request, unless the stall is local, or the call is slow and its server is alive. */
  #failIfSilent(request: ClientRequest, address: Address, call: Call, response: () => Readable | undefined): void {
    let probesLeft = call.isSlow ? livenessProbesCountMax : 0;
    let wasLocal = false;
    const giveUp = () =>
      void request.destroy(new CairnError('timeout', `${hostAndProxyOf(address)} is not responding`));
    // A request passes on only the first timeout of its socket.
    const keepWaiting = (socket: Socket) =>
      void socket.setTimeout(this.#options.timeoutMilliseconds).once('timeout', onTimeout);
    const probe = async (socket: Socket) => {
      const isAlive = await this.#isAlive(address, call.signal);
      if (request.destroyed) return;
      if (isAlive || response() !== undefined) keepWaiting(socket);
      else giveUp();
    };
    const onTimeout = (): void => {
      const { socket } = request;
      const isLocal = isLocalStall(request, response());
      if (socket?.connecting !== false) giveUp();
      // A local stall may have ended a moment ago, so the server gets another whole timeout.
      else if (isLocal || wasLocal) keepWaiting(socket);
      else if (response() === undefined && probesLeft-- > 0) void probe(socket);
      else giveUp();
      wasLocal = isLocal;
    };
    request.on('timeout', onTimeout);
    request.once('close', () => request.socket?.off('timeout', onTimeout));
  }

  /** Any status will do, except that of a proxy whose server is gone. */
  async #isAlive(address: Address, signal: AbortSignal | undefined): Promise<boolean> {
    const probe = {
      method: 'GET',
      path: '/livez',
      isIdempotent: true,
      takesAnyStatus: true,
      servesDownload: true,
      signal,
    } as const;
    try {
      const { status, body } = await this.#send(address, probe, undefined);
      body.resume();
      return status < 500;
    } catch {
      return false;
    }
  }

  #attempt(address: Address, call: Call): Promise<HttpResponse> {
    if (this.#tokens === undefined) return this.#send(address, call, this.#authorization);
    return this.#tokens.authorized((authorization) => this.#send(address, call, authorization), {
      isRepeatable: () => isRepeatable(call.body),
      signal: call.signal,
      wasClosed: this.pending.begin(),
    });
  }

  async #send(address: Address, call: Call, authorization: string | undefined): Promise<HttpResponse> {
    const { method, path, headers, body, takesAnyStatus, signal } = call;
    const { origin, host, isTls, prefix } = address;
    const pool = call.servesDownload ? this.#secondPool : this.#pool;
    const sent = {
      method,
      timeout: this.#options.connectTimeoutMilliseconds,
      headers: {
        ...headers,
        ...(authorization !== undefined && { authorization }),
        ...(body instanceof Uint8Array && { 'content-length': body.length }),
      },
      ...(signal && { signal }),
    };
    const proxyRoute = pool.proxyRoutes.get(address);
    const request =
      proxyRoute?.request({ ...sent, path: prefix + path, headers: { host, ...sent.headers } }) ??
      (isTls ? httpsRequest : httpRequest)(`${origin}${prefix}${path}`, {
        agent: isTls ? pool.https : pool.http,
        ...sent,
      });
    let arrived: Readable | undefined;
    let received: IncomingMessage | undefined;
    // Destroying the pool is not enough: a queued request would get a new connection, and a download would resume.
    const stopListening = this.pending.onClose(() => (received ?? request).destroy(closedError()));
    request.once('close', stopListening);
    request.once('socket', (socket) => {
      this.traffic.add(socket);
      allowDirectReads(socket);
      this.#watchTimeouts(request, socket, address);
    });
    this.#failIfSilent(request, address, call, () => arrived);
    const responded = new Promise<IncomingMessage>((resolve, reject) => {
      request.once('response', resolve);
      request.once('error', (cause) => reject(sourceFailure ?? connectionFailure(cause, address)));
    });
    let sourceFailure: unknown;
    // A failure here also fails the request. After an early response, the rest of the body is not needed.
    send(request, call, (error) => {
      sourceFailure = error;
    }).catch(() => {});
    const response = await responded;
    received = response;
    arrived = response;
    // A caller that resumes the interrupted response should use another server.
    response.once('error', () => {
      if (!signal?.aborted) this.#attempts.leave(address);
    });
    const status = response.statusCode ?? 0;
    if (status >= 300 && status !== 304 && takesAnyStatus !== true) {
      const text = await textOf(response).catch(() => '');
      const error = responseError(status, text, address, (name) => response.headers[name]);
      // Stop sending a body that the server has rejected.
      if (!request.writableFinished) request.destroy();
      throw error;
    }
    // The sockets of a proxy's route have no buffers of ours.
    arrived = method === 'HEAD' || proxyRoute !== undefined ? response : bodyOf(response);
    const encoding = response.headers['content-encoding'];
    const content =
      encoding === 'gzip'
        ? gunzipped(arrived)
        : encoding === 'zstd'
          ? decompressedBody(arrived, this.link.down)
          : arrived;
    // The stream may fail before the caller starts reading. The first read then throws the error.
    content.on('error', () => {});
    return { status, headers: response.headers, address, body: content };
  }
}

interface Pool {
  readonly http: HttpAgent;
  readonly https: HttpsAgent;
  readonly proxyRoutes: ReadonlyMap<Address, Route | undefined>;
}

function createPool(addresses: readonly Address[], options: HttpCallerOptions): Pool {
  const agent = { keepAlive: true, maxSockets: options.maxConnections };
  return {
    http: withOwnBuffers(new HttpAgent(agent)),
    https: withOwnBuffers(new HttpsAgent({ ...agent, ...tlsOptions(options) })),
    proxyRoutes: new Map(addresses.map((address) => [address, openProxyRoute(address, options, agent.maxSockets)])),
  };
}

/** A proxy may use gzip unasked. Closing either stream closes the other. */
function gunzipped(response: Readable): Readable {
  const body = createGunzip();
  // `body` reports the errors.
  pipeline(response, body).catch(() => {});
  return body;
}

async function send(
  request: ClientRequest,
  { body, partBytes }: Call,
  onSourceFailure: (error: unknown) => void,
): Promise<void> {
  if (body === undefined || body instanceof Uint8Array) {
    request.end(body);
    return;
  }
  await connected(request);
  const open = () => (typeof body === 'function' ? body() : body);
  // Capture the source's error. The request itself would only report an abort.
  const needsCopies = isIntercepted(request.socket!);
  if (partBytes === undefined || needsCopies) {
    await pipeline(
      Readable.from(needsCopies ? copiesOf(open()) : open(), { objectMode: false }).once('error', onSourceFailure),
      request,
    );
    return;
  }
  await sendInTurn(request, open()).catch((error: Error) => {
    onSourceFailure(error);
    request.destroy(error);
  });
}

async function* copiesOf(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) yield Buffer.from(piece);
}

/** Requests each piece only when the socket has finished with the one before. Rejects only with the source's error. */
async function sendInTurn(request: ClientRequest, pieces: AsyncIterable<Uint8Array>): Promise<void> {
  let settle: ((isSent: boolean) => void) | undefined;
  // A write to a destroyed socket never calls back. An unfinished request closes only after its socket has.
  request.once('close', () => settle?.(false));
  for await (const piece of pieces) {
    const isSent = await new Promise<boolean>((resolve) => {
      settle = resolve;
      request.write(piece, (error) => resolve(!error && request.socket?.destroyed === false));
    });
    if (!isSent) return;
  }
  request.end();
}

/** True if the stall is local: the caller is not reading the response, or its source is producing nothing. */
function isLocalStall(request: ClientRequest, response: Readable | undefined): boolean {
  if (response !== undefined) return response.readableLength > 0;
  return !request.writableEnded && request.writableLength === 0;
}

/** The kernel of a frozen server still accepts connections, so only the handshake shows that the server runs. */
function connectEventOf(socket: Socket): 'connect' | 'secureConnect' {
  return socket instanceof TLSSocket && !isIntercepted(socket) ? 'secureConnect' : 'connect';
}

/** Never resolves if connecting fails. The request reports that error. */
function connected(request: ClientRequest): Promise<void> {
  return new Promise((resolve) => {
    request.once('socket', (socket) => {
      if (socket.connecting && !isIntercepted(socket)) socket.once(connectEventOf(socket), resolve);
      else resolve();
    });
  });
}
