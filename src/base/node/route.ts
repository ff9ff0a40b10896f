// Keep-alive connections to one origin, directly or through an HTTP proxy. HTTPS passes a proxy in a CONNECT tunnel, so
// the origin's certificate is verified end to end. Plain HTTP is forwarded by the proxy.

import { Agent, type ClientRequest, type OutgoingHttpHeaders, type RequestOptions, request } from 'node:http';
import { Agent as TlsAgent, request as tlsRequest } from 'node:https';
import { isIP } from 'node:net';
import { unescape as percentDecode } from 'node:querystring';
import type { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { hostAndPortOf, hostOf, type Network } from './network.js';

interface RouteRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
  /** The idle timeout, in milliseconds. */
  readonly timeout: number | undefined;
  readonly signal?: AbortSignal;
}

export interface Route {
  request(options: RouteRequest): ClientRequest;
  close(): void;
}

/** Above `maxSockets` connections, requests wait. */
export function openRoute(origin: URL, network: Network, maxSockets = Number.POSITIVE_INFINITY): Route {
  const proxy = network.proxyFor(origin);
  if (proxy === undefined) return routeOver(origin, openAgent(origin, network, maxSockets));
  const toProxy = openProxyRoute(proxy, network, maxSockets);
  if (origin.protocol === 'https:') return routeOver(origin, new TunnelAgent(origin, toProxy, network, maxSockets));
  return {
    request: ({ path, ...rest }) => toProxy.request({ path: origin.origin + path, ...rest }),
    close: toProxy.close,
  };
}

function openAgent(server: URL, network: Network, maxSockets: number): Agent {
  return server.protocol === 'https:'
    ? new TlsAgent({ keepAlive: true, maxSockets, ...tlsOptions(server, network) })
    : new Agent({ keepAlive: true, maxSockets });
}

/** Names the server explicitly: Node would take the `Host` header, which does not name a proxy. */
function tlsOptions(server: URL, { secureContext }: Network) {
  const host = hostOf(server);
  return { host, servername: isIP(host) ? '' : host, secureContext };
}

function routeOver(server: URL, agent: Agent): Route {
  const send = server.protocol === 'https:' ? tlsRequest : request;
  const host = hostOf(server);
  return { request: (options) => send({ agent, host, port: server.port, ...options }), close: () => agent.destroy() };
}

function openProxyRoute(proxy: URL, network: Network, maxSockets: number): Route {
  const route = routeOver(proxy, openAgent(proxy, network, maxSockets));
  if (proxy.username === '') return route;
  const login = Buffer.from(percentDecode(`${proxy.username}:${proxy.password}`)).toString('base64');
  return {
    request: ({ headers, ...rest }) =>
      route.request({ headers: { 'proxy-authorization': `Basic ${login}`, ...headers }, ...rest }),
    close: route.close,
  };
}

class TunnelAgent extends TlsAgent {
  constructor(
    private readonly origin: URL,
    private readonly toProxy: Route,
    private readonly network: Network,
    maxSockets: number,
  ) {
    super({ keepAlive: true, maxSockets });
  }

  override createConnection(
    { timeout }: RequestOptions,
    done: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const fail = done as (error: Error) => void;
    const target = hostAndPortOf(this.origin);
    const sent = this.toProxy.request({ method: 'CONNECT', path: target, headers: { host: target }, timeout });
    sent.on('timeout', () => sent.destroy(new Error('no response')));
    sent.on('error', (cause) => fail(new Error(`cannot connect through the proxy: ${cause.message}`, { cause })));
    sent.on('connect', ({ statusCode }, socket) => {
      socket.setTimeout(0);
      if (statusCode === 200) return done(null, connect({ socket, ...tlsOptions(this.origin, this.network) }));
      socket.destroy();
      fail(new Error(`the proxy refused the connection with status ${statusCode}`));
    });
    sent.end();
  }

  override destroy(): void {
    super.destroy();
    this.toProxy.close();
  }
}
