// Host and origin checks against cross-site request forgery. A loopback server may require no credentials, and any page
// in a local browser can reach it. On other addresses, browsers add ambient credentials: client certificates and saved
// passwords. A cross-site request is recognized by Origin, or by Sec-Fetch-Site if it has none (an embedded image); DNS
// rebinding is recognized by Host. Clients other than browsers pass. Any page may embed a signed link, since its URL is
// the credential, and a public file, which needs none.

import { CairnError } from '../../base/errors.js';
import { isLoopback } from '../../base/network/loopback.js';
import { proxyHeaders } from '../auth/trusted-proxies.js';
import { cachedHostCheck } from '../common/authority.js';
import type { NodeRequest } from '../common/request-listener.js';

export interface OriginCheckDeps {
  /** Additional host names of this server, without port. */
  readonly allowedHosts: readonly string[];
  /** The configured CORS origins; `*` for all. */
  readonly corsOrigins: readonly string[];
  /** Whether a request without an `Authorization` header can read only public namespaces. */
  readonly needsAuthorization?: () => boolean;
}

/** Returns a `permission_denied` error, or undefined if the request passes. */
export type OriginCheck = (request: CheckedRequest) => CairnError | undefined;

type CheckedRequest = Pick<NodeRequest, 'headers'> & Partial<Pick<NodeRequest, 'method' | 'url'>>;

export function loopbackOriginCheck({ allowedHosts, corsOrigins, needsAuthorization }: OriginCheckDeps): OriginCheck {
  const ours = new Set(allowedHosts.map((host) => host.toLowerCase()));
  const isGood = cachedHostCheck((host) => isOurs(hostName(host), ours));
  const refuseForeign = originCheck(corsOrigins, needsAuthorization);

  return (request) => {
    const { headers } = request;
    // HTTP/2 clients may send Host as well as :authority. Both must name this server.
    const hosts = [headers[':authority'], headers.host].filter((host) => host !== undefined) as string[];
    const [first] = hosts;
    if (first === undefined || !hosts.every(isGood)) {
      return new CairnError(
        'permission_denied',
        `host ${JSON.stringify(first ?? '')} is not allowed on this loopback server: pass its name to --allow-host`,
      );
    }
    return refuseForeign(request, first);
  };
}

/** A server that lacks accounts trusts only its own machine. `allowedHosts` are names under which a proxy serves it. */
export function proxyCheck(lacksAccounts: () => boolean, allowedHosts: readonly string[]): OriginCheck {
  const proxied = new Set(allowedHosts.map((host) => host.toLowerCase()));
  return ({ headers }) => {
    if (!lacksAccounts()) return undefined;
    const isForProxy = proxied.size > 0 && proxied.has(hostName(String(headers[':authority'] ?? headers.host)) ?? '');
    if (!isForProxy && proxyHeaders.every((name) => headers[name] === undefined)) return undefined;
    const advice =
      'create an account on its own machine, or start it with --insecure. If its store had accounts, check --data';
    return new CairnError('permission_denied', `a server without accounts refuses requests from a proxy: ${advice}`);
  };
}

export interface ExposedOriginCheckDeps extends Pick<OriginCheckDeps, 'corsOrigins'> {
  /** Whether the server requests client certificates, which a browser presents on behalf of any page. */
  readonly requestsClientCertificates: boolean;
}

/** The check for a server that other machines can reach. It applies only to requests with ambient credentials. */
export function exposedOriginCheck({ corsOrigins, requestsClientCertificates }: ExposedOriginCheckDeps): OriginCheck {
  const refuseForeign = originCheck(corsOrigins);
  return (request) => {
    const { headers } = request;
    const { authorization } = headers;
    const isAmbient = authorization === undefined ? requestsClientCertificates : /^basic\b/i.test(authorization);
    return isAmbient ? refuseForeign(request, String(headers[':authority'] ?? headers.host ?? '')) : undefined;
  };
}

/**
 * The further check of WebSocket handshakes, on every address. CORS does not apply to them, so the browser would let any page
 * read the responses. As in CORS, `*` does not cover ambient credentials.
 */
export function webSocketOriginCheck({ corsOrigins, requestsClientCertificates }: ExposedOriginCheckDeps): OriginCheck {
  const refuseForeign = originCheck(corsOrigins);
  const refuseUnnamed = originCheck(corsOrigins.filter((origin) => origin !== '*'));
  return (request) => {
    const { headers } = request;
    if (headers['sec-websocket-key'] === undefined) return undefined;
    const isAmbient = requestsClientCertificates || headers.authorization !== undefined;
    return (isAmbient ? refuseUnnamed : refuseForeign)(request, headers.host ?? '');
  };
}

/** For an S3 listener. If the server verifies signatures, a presigned URL is a credential like a signed link. */
export function withPresignedEmbedding(check: OriginCheck, hasAccounts: () => boolean): OriginCheck {
  return (request) => {
    const { headers, method, url = '' } = request;
    if (headers['sec-fetch-site'] === undefined || method !== 'GET' || !hasAccounts()) return check(request);
    const isPresigned = url.includes('?') && new URLSearchParams(url.slice(url.indexOf('?'))).has('X-Amz-Signature');
    return check(isPresigned ? { method, url, headers: { ...headers, 'sec-fetch-site': undefined } } : request);
  };
}

/** Refuses origins other than the configured ones and the server's own, which `host` names. */
function originCheck(corsOrigins: readonly string[], needsAuthorization = () => false) {
  const allowsEveryOrigin = corsOrigins.includes('*');
  return ({ headers, method, url }: CheckedRequest, host: string): CairnError | undefined => {
    const { origin } = headers;
    if (allowsEveryOrigin) return undefined;
    if (origin === undefined) {
      const site = headers['sec-fetch-site'];
      const embedded = (site === 'cross-site' || site === 'same-site') && headers['sec-fetch-mode'] !== 'navigate';
      if (!embedded || (method === 'GET' && url?.startsWith('/links/'))) return undefined;
      const isPublic = headers.authorization === undefined && needsAuthorization();
      if (isPublic && method === 'GET' && url?.startsWith('/files/')) return undefined;
      const advice =
        "embed a signed link, or give the element the attribute crossorigin and pass the page's origin to --cors-origin";
      return new CairnError('permission_denied', `cross-site requests are not allowed: ${advice}`);
    }
    if (corsOrigins.includes(origin) || isSameOrigin(origin, host)) return undefined;
    const advice = 'pass it to --cors-origin, or let the proxy at that address pass the Host header';
    return new CairnError('permission_denied', `requests from origin ${origin} are not allowed: ${advice}`, {
      reason: 'origin_refused',
    });
  };
}

function isOurs(name: string | undefined, ours: ReadonlySet<string>): boolean {
  return name !== undefined && (isLoopback(name) || ours.has(name));
}

/** Extracts the name from `name[:port]` or `[v6][:port]`. Undefined if it is malformed. */
function hostName(host: string): string | undefined {
  const url = parseUrl(`http://${host}`);
  if (url === undefined || url.username !== '' || url.pathname !== '/') return undefined;
  return url.hostname.replace(/^\[|\]$/g, '');
}

/** Ignores the scheme, because a proxy may have terminated TLS. */
function isSameOrigin(origin: string, host: string): boolean {
  const page = parseUrl(origin);
  return page !== undefined && page.host === parseUrl(`${page.protocol}//${host}`)?.host;
}

function parseUrl(text: string): URL | undefined {
  return URL.canParse(text) ? new URL(text) : undefined;
}
