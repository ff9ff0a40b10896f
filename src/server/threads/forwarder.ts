// Passes requests on to the owner's thread, and its answers back, whatever they are: a worker need not know what it does not
// answer itself. Each connection of a client has one of its own to the owner, made when it is first needed, so that the
// owner tells clients apart and applies its limits to each. Back-pressure goes through; so does the end of either side.

import {
  Agent,
  type ClientRequest,
  type IncomingMessage,
  request as requestHttp1,
  type ServerResponse,
} from 'node:http';
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2';
import type { Socket } from 'node:net';
import { type AnonymousRequests, anonymousHeader } from '../../api/auth/anonymous-requests.js';
import { connectionOf } from '../../api/auth/connection.js';
import { hostOfOldRequests } from '../../api/common/authority.js';
import { contained } from '../../api/common/contain-errors.js';
import type { Http2Request, Http2Response } from '../../api/common/http2-request.js';
import { lingerOver } from '../../api/common/linger.js';
import type { NodeRequest, NodeResponse } from '../../api/common/request-listener.js';
import { type Clock, nextTurn } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import { openTunnel } from './forwarding-sockets.js';

/**
 * Headers that are not forwarded: those about one connection alone (RFC 9110 section 7.6.1), and `trailer`, since no trailers of HTTP/1.1
 * are forwarded either.
 */
const hopByHop = new Set(['connection', 'keep-alive', 'proxy-connection', 'upgrade', 'trailer', anonymousHeader]);

export interface ForwarderDeps {
  /** The owner's end of the tunnel. */
  readonly path: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly anonymous: AnonymousRequests;
  /**
   * A connection of HTTP/1.1 through the tunnel is closed from here when it is idle for so long, which must be before the owner would:
   * a request that met the owner's end would not be answered.
   */
  readonly idleMilliseconds?: number;
}

export class Forwarder {
  readonly #deps: ForwarderDeps;
  readonly #sessions = new WeakMap<Socket, ClientHttp2Session>();
  readonly #agents = new WeakMap<Socket, Agent>();

  constructor(deps: ForwarderDeps) {
    this.#deps = deps;
  }

  /** Forwards a request that has not been answered yet. */
  request(request: NodeRequest, response: NodeResponse): void {
    request.on('error', () => {});
    response.on('error', () => {});
    const onward =
      'http2' in request || 'http2' in response
        ? this.#overHttp2(request as Http2Request, response as Http2Response)
        : this.#overHttp1(request, response);
    response.once('close', () => {
      if (!response.writableFinished) onward?.destroy();
    });
    response.once('finish', () => {
      if (request.complete) return;
      if (onward !== undefined) request.unpipe(onward);
      onward?.destroy();
      lingerOver(request, response.statusCode, this.#deps.clock);
    });
    if (onward !== undefined) request.pipe(onward);
  }

  #overHttp2(request: Http2Request, response: Http2Response): ClientHttp2Stream | undefined {
    let onward: ClientHttp2Stream;
    try {
      const { 'http2-settings': _settings, ...headers } = request.headers;
      onward = this.#sessionFor(request.socket).request(headers, { endStream: false });
    } catch {
      response.destroy();
      return undefined;
    }
    onward.on('error', () => {});
    onward.on(
      'response',
      contained(this.#deps.logger, response, ({ ':status': status, [anonymousHeader]: mark, ...headers }, flags) => {
        if (mark !== undefined) this.#countAnonymous(request, response);
        response.writeHead(status ?? 500, headers);
        if ((flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0) response.end();
        else {
          response.flushHeaders();
          onward.pipe(response, { end: false });
        }
      }),
    );
    onward.on(
      'trailers',
      contained(this.#deps.logger, response, (trailers) => response.addTrailers(trailers)),
    );
    onward.on('continue', () => response.writeContinue());
    forwardEnd(onward, response);
    request.once('close', () => {
      if (!request.complete) onward.close(constants.NGHTTP2_CANCEL);
    });
    return onward;
  }

  #countAnonymous({ socket }: NodeRequest, response: NodeResponse): void {
    this.#deps.anonymous.enterUntilClosed(connectionOf(socket).address, response);
  }

  #sessionFor(client: Socket): ClientHttp2Session {
    const known = this.#sessions.get(client);
    if (known !== undefined && !known.destroyed && !known.closed) return known;
    const session = connect('http://owner', {
      createConnection: () => openTunnel(this.#deps.path, client),
      settings: {
        enablePush: false,
        initialWindowSize: limits.wideStreamWindowBytes,
        maxFrameSize: limits.frameBytesMax,
      },
      maxSessionMemory: limits.sessionMemoryMebibytesMax,
    });
    session.on('error', () => {});
    session.once('connect', () => {
      // Node emits `connect` also for a session that has been destroyed meanwhile.
      if (!session.destroyed) session.setLocalWindowSize(limits.sessionWindowBytes);
    });
    client.once('close', () => session.destroy());
    this.#sessions.set(client, session);
    return session;
  }

  #overHttp1(request: IncomingMessage, response: ServerResponse): ClientRequest {
    const onward = requestHttp1({
      agent: this.#agentFor(request.socket),
      method: request.method,
      path: request.url,
      headers: [...endToEnd(request.rawHeaders), ...headersOfOldRequest(request)],
      setHost: false,
    });
    onward.on('continue', () => response.writeContinue());
    onward.on(
      'response',
      contained(this.#deps.logger, response, (answer: IncomingMessage) => {
        if (anonymousHeader in answer.headers) this.#countAnonymous(request, response);
        answerFrom(answer, response);
      }),
    );
    onward.on('error', () => {
      // Without an answer the client finds its connection closed, as when the server ends.
      if (!response.writableEnded) response.destroy();
    });
    if (request.headers.expect !== undefined) onward.flushHeaders();
    return onward;
  }

  #agentFor(client: Socket): Agent {
    let agent = this.#agents.get(client);
    if (agent === undefined) {
      const timeout = this.#deps.idleMilliseconds ?? limits.idleConnectionMillisecondsMax / 2;
      const made = new Agent({ keepAlive: true, maxSockets: 1, timeout });
      // The agent makes its connections by this method, which its types do not declare.
      Object.assign(made, { createConnection: () => openTunnel(this.#deps.path, client) });
      client.once('close', () => made.destroy());
      this.#agents.set(client, made);
      agent = made;
    }
    return agent;
  }

  /** Forwards a connection as it is. */
  connection(client: Socket): { run(): Promise<void>; drain(): void } {
    const onward = openTunnel(this.#deps.path, client);
    return {
      run: () =>
        new Promise((resolve) => {
          onward.on('error', () => {});
          client.on('error', () => {});
          onward.once('close', () => {
            client.destroySoon();
            resolve();
          });
          client.once('close', () => onward.destroy());
          client.pipe(onward);
          onward.pipe(client);
        }),
      drain() {
        // The owner answers the requests that it has received, and ends the connection.
        client.unpipe(onward);
        client.resume();
        onward.end();
      },
    };
  }
}

function forwardEnd(from: ClientHttp2Stream, to: Http2Response): void {
  const isWhole = () => from.rstCode === constants.NGHTTP2_NO_ERROR && to.headersSent;
  from.on('end', () => {
    // Trailers are reported a little later.
    nextTurn(() => {
      if (isWhole()) to.end();
    });
  });
  from.on('close', () => {
    if (!isWhole()) to.destroy();
  });
}

function answerFrom(answer: IncomingMessage, response: ServerResponse): void {
  if (answer.headers.connection === 'close') response.shouldKeepAlive = false;
  // The client's connection has a transfer encoding of its own: HTTP/1.0 knows no chunks.
  const headers = endToEnd(answer.rawHeaders, 'transfer-encoding');
  response.writeHead(answer.statusCode!, answer.statusMessage, headers);
  answer.pipe(response);
  // The owner's own timeout does not cover the bytes that have left it.
  response.setTimeout(limits.stalledBodyMillisecondsMax, () => {
    if (response.writableLength > 0) response.destroy();
  });
  // The first byte of a live stream may be long in coming. The head of other answers leaves with their bytes.
  nextTurn(() => {
    if (!response.writableEnded) response.flushHeaders();
  });
  answer.on('close', () => {
    if (!answer.complete) response.destroy();
  });
}

/** Headers that tell the owner of a request by HTTP/1.0: its version, and a Host where it has none. */
function headersOfOldRequest({ httpVersion, headers }: IncomingMessage): string[] {
  if (httpVersion !== '1.0') return [];
  return ['via', '1.0 worker', ...(headers.host === undefined ? ['host', hostOfOldRequests] : [])];
}

/** The headers to forward, as names and values by turns. */
function endToEnd(rawHeaders: readonly string[], leftOut?: string): string[] {
  const kept: string[] = [];
  for (let i = 0; i + 1 < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!.toLowerCase();
    if (!hopByHop.has(name) && name !== leftOut) kept.push(rawHeaders[i]!, rawHeaders[i + 1]!);
  }
  return kept;
}
