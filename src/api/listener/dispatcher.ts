// Dispatches each request: host and origin check, CORS, then RPC or HTTP. The RPC and HTTP handlers call the authorizer
// before they read a body. Calls from other nodes go to separate handlers. All threads use this dispatcher.

import type { IncomingHttpHeaders } from 'node:http2';
import { CairnError } from '../../base/errors.js';
import { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import { nodeTokenHeader } from '../auth/node-tokens.js';
import { hasTwoHosts, normalizeAuthority, normalizeTarget } from '../common/authority.js';
import type { GetListener } from '../common/get-fast-path-connections.js';
import type { RequestListener, RequestListeners, StreamListener, WebSocketPolicy } from '../common/request-listener.js';
import { diskIsStalled, type ServingState } from '../common/serving-state.js';
import type { HttpHandler } from '../http/http-handler.js';
import type { RpcHandlers } from '../rpc/rpc-handler.js';
import type { Cors } from './cors.js';
import type { OriginCheck } from './origin-check.js';

export interface DispatcherDeps {
  readonly originCheck: OriginCheck;
  readonly cors: Cors;
  readonly serving: Pick<ServingState, 'status' | 'disk'>;
  readonly servesRpc: boolean;
  /** If false, everything but RPC is `not_found`. */
  readonly servesHttp: boolean;
  /** Returns undefined while a worker must forward all requests of clients. */
  clients(): ClientHandlers | undefined;
  /** The handlers for calls from other nodes, which use only the local replica. */
  readonly nodes: RpcHandlers | undefined;
  readonly refuse: HttpHandler['refuse'];
  /** Set in a worker, which forwards the requests that it has no handler for to the main thread. */
  readonly worker?: { readonly forward: RequestListener; readonly isTracing: boolean } | undefined;
}

export interface ClientHandlers {
  readonly rpc: RpcHandlers | undefined;
  readonly http: HttpHandler;
}

const agentPath = `/${AgentService.typeName}/`;

/** Whether the call carries a node token or addresses AgentService. */
export function isForNodes(headers: IncomingHttpHeaders, path: string | undefined): boolean {
  return headers[nodeTokenHeader] !== undefined || path?.startsWith(agentPath) === true;
}

/** The requests that report the server's state. They need no disk, so a server whose disk has stalled still serves them. */
const statusPaths = [
  /^\/(livez|readyz|healthz|metrics)($|\?)/,
  /^\/api\/v1\/(health|nodes|tasks|raft\/status|openapi\.json)($|\?)/,
  /^\/(grpc\.health\.v1\.Health|cairn\.v1\.ClusterService)\//,
];

export function createDispatcher(deps: DispatcherDeps): RequestListeners {
  const { servesRpc, servesHttp, worker } = deps;
  const passesPrecheck = createPrecheck(deps);
  const handlerFor: RpcHandlers['handlerFor'] = (request, response) => {
    const { headers, url } = request;
    const serve = rpcFor(deps, headers, url)?.handlerFor(request, response);
    if (serve !== undefined || !servesHttp || (servesRpc && isForNodes(headers, url))) return serve;
    const http = deps.clients()?.http;
    return worker === undefined || http?.router.isForWorkers(request, worker.isTracing) ? http?.handler : undefined;
  };
  const notFound: RequestListener = (request, response) => {
    const message = isForNodes(request.headers, request.url)
      ? 'calls from nodes must use RPC'
      : 'this port serves only RPC';
    deps.refuse(request, response, new CairnError('not_found', message));
  };
  return {
    handler(request, response) {
      // The main thread prechecks what a worker forwards. But Node cannot forward two Host headers, which the precheck refuses.
      const kept = worker && handlerFor(request, response);
      if (worker !== undefined && kept === undefined && !hasTwoHosts(request)) worker.forward(request, response);
      else if (passesPrecheck(request, response))
        (kept ?? handlerFor(request, response) ?? notFound)(request, response);
    },
    streams: fastPathStreams(deps),
    gets: servesHttp ? fastPathGets(deps) : undefined,
  };
}

function rpcFor(deps: DispatcherDeps, headers: IncomingHttpHeaders, path: string | undefined): RpcHandlers | undefined {
  if (!deps.servesRpc) return undefined;
  return isForNodes(headers, path) ? deps.nodes : deps.clients()?.rpc;
}

/** The checks that precede routing. The function returns false if it has responded, with a refusal or to a preflight. */
function createPrecheck({ originCheck, cors, refuse, serving }: DispatcherDeps) {
  return (...[request, response]: Parameters<RequestListener>): boolean => {
    // Close the connection, so that the client sends its next request to another server.
    if (serving.status === 'draining' && request.httpVersion !== '2.0') response.setHeader('Connection', 'close');
    normalizeTarget(request);
    normalizeAuthority(request);
    const refusal = hasTwoHosts(request)
      ? new CairnError('invalid_argument', 'the request has more than one Host header')
      : originCheck(request);
    if (refusal === undefined) {
      if (cors(request, response)) return false;
      if (serving.disk !== 'stalled' || statusPaths.some((path) => path.test(request.url ?? ''))) return true;
    }
    refuse(request, response, refusal ?? diskIsStalled());
    return false;
  };
}

/** Applies the same checks before the RPC fast path. A stream that fails them goes to the general handler. */
function fastPathStreams(deps: DispatcherDeps): StreamListener {
  const { originCheck, cors, serving } = deps;
  return (stream) => {
    if (serving.disk === 'stalled') return false;
    const { headers } = stream;
    const serve = rpcFor(deps, headers, headers[':path'])?.fastPath?.matchStream(stream);
    if (serve === undefined) return false;
    normalizeAuthority({ headers });
    if (originCheck({ headers }) !== undefined) return false;
    serve(corsHeaders(cors, headers));
    return true;
  };
}

/** Applies the same checks before the GET fast path. */
function fastPathGets({ originCheck, cors, serving, clients }: DispatcherDeps): GetListener {
  return {
    admits(headers) {
      normalizeAuthority({ headers });
      if (isForNodes(headers, undefined) || originCheck({ headers }) !== undefined) return false;
      return clients()?.http.gets.admits(headers) === true;
    },
    // While draining, the general handler responds and closes the connection.
    serve: (get, socket) =>
      serving.status !== 'draining' &&
      serving.disk !== 'stalled' &&
      (clients()?.http.gets.serve({ corsHeaders: corsHeaders(cors, get.headers), ...get }, socket) ?? false),
  };
}

/** Applies the host and origin check to a WebSocket handshake. One that fails it goes to the general handler, which refuses it. */
export function webSocketPolicy(
  originCheck: OriginCheck,
  { messageBudget, spool }: Omit<WebSocketPolicy, 'admits'>,
): WebSocketPolicy {
  return {
    admits: (handshake) => !hasTwoHosts(handshake) && originCheck(handshake) === undefined,
    messageBudget,
    spool,
  };
}

function corsHeaders(cors: Cors, headers: IncomingHttpHeaders): Record<string, string> {
  const extra: Record<string, string> = {};
  cors(
    { headers, method: 'POST' },
    {
      setHeader: (name, value) => {
        extra[name] = value;
      },
      // Only a preflight would call these, and a POST is never one.
      writeHead: () => {},
      end: () => {},
    },
  );
  return extra;
}
