// The way that every request takes: guard, cross-origin headers, then RPC, then REST. RPC and REST ask the gate as soon as they
// know what is wanted, and read a body only after that. Calls of the cluster's other nodes are answered apart from all others.

import type { IncomingHttpHeaders } from 'node:http2';
import { CairnError } from '../../base/errors.js';
import { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import { nodeTokenHeader } from '../auth/node-tokens.js';
import { hasTwoHosts, mendAuthority, mendTarget } from '../common/authority.js';
import type { GetListener } from '../common/plain-gets.js';
import type { RequestListener, RequestListeners, StreamListener } from '../common/request-listener.js';
import type { ServingStatus } from '../common/serving-state.js';
import type { HttpHandler } from '../http/http-handler.js';
import type { FastPath } from '../rpc/fast-path/fast-path.js';
import type { Cors } from './cors.js';
import type { OriginCheck } from './origin-check.js';

export interface FrontDeps {
  readonly originCheck: OriginCheck;
  readonly cors: Cors;
  /** Undefined on a port without RPC, where the paths of RPCs are unknown. */
  readonly rpc: ((fallback: RequestListener) => RequestListener) | undefined;
  /** Undefined where the general handler serves every call. */
  readonly lane: FastPath | undefined;
  /** Undefined on a port without RPC. */
  readonly nodeCalls: NodeCalls | undefined;
  readonly http: HttpHandler;
  /** On a port for RPC alone everything else is `not_found`. */
  readonly servesHttp: boolean;
  readonly serving: { readonly status: ServingStatus };
}

/** What answers the other nodes of the cluster: from this node's own store, and with what nodes alone may do. */
export interface NodeCalls {
  readonly handler: RequestListener;
  readonly lane: FastPath | undefined;
}

/** The lane that a call may take; undefined for calls of the general handler. */
export type FastPathChoice = (headers: IncomingHttpHeaders, path: string | undefined) => FastPath | undefined;

const agentPath = `/${AgentService.typeName}/`;

/** Whether the caller says that it is a node, or asks for what only a node may. */
export function isForNodes(headers: IncomingHttpHeaders, path: string | undefined): boolean {
  return headers[nodeTokenHeader] !== undefined || path?.startsWith(agentPath) === true;
}

/** What every request passes first. False when the request has been answered: refused, or as a pre-flight. */
export type Entrance = (...[request, response]: Parameters<RequestListener>) => boolean;

export function createEntrance({
  originCheck,
  cors,
  http,
  serving,
}: Pick<FrontDeps, 'originCheck' | 'cors' | 'http' | 'serving'>): Entrance {
  return (request, response) => {
    // The client should take its next request to a server that stays.
    if (serving.status === 'draining' && 'shouldKeepAlive' in response) response.shouldKeepAlive = false;
    mendTarget(request);
    mendAuthority(request);
    const refusal = hasTwoHosts(request)
      ? new CairnError('invalid_argument', 'a request has one Host')
      : originCheck(request);
    if (refusal === undefined) return !cors(request, response);
    http.refuse(request, response, refusal);
    return false;
  };
}

/** The same for calls that a lane takes before they become requests. A refused call becomes one, and is answered as such. */
export function fastPathStreams({
  originCheck,
  cors,
  fastPathFor,
}: Pick<FrontDeps, 'originCheck' | 'cors'> & { readonly fastPathFor: FastPathChoice }): StreamListener {
  return (stream) => {
    const { headers } = stream;
    const answer = fastPathFor(headers, headers[':path'])?.matchStream(stream);
    if (answer === undefined) return false;
    mendAuthority({ headers });
    if (originCheck({ headers }) !== undefined) return false;
    answer(corsHeaders(cors, headers));
    return true;
  };
}

/** The same for GETs of blobs that were not parsed as a whole. Those that are refused become requests, too. */
export function plainGets({
  originCheck,
  cors,
  serving,
  httpNow,
}: Pick<FrontDeps, 'originCheck' | 'cors' | 'serving'> & {
  readonly httpNow: () => HttpHandler | undefined;
}): GetListener {
  return {
    admits(headers) {
      mendAuthority({ headers });
      if (isForNodes(headers, undefined) || originCheck({ headers }) !== undefined) return false;
      return Object.keys(corsHeaders(cors, headers)).length === 0 && httpNow()?.gets.admits(headers) === true;
    },
    // A server that drains ends the connection with its next answer.
    answer: (get, socket) => serving.status !== 'draining' && (httpNow()?.gets.answer(get, socket) ?? false),
  };
}

export function createDispatcher(deps: FrontDeps): RequestListeners {
  const { rpc, nodeCalls, http, servesHttp } = deps;
  const fallback: RequestListener = servesHttp
    ? http.handler
    : (request, response) => http.refuse(request, response, new CairnError('not_found', 'this port serves RPC alone'));
  const handler = rpc?.(fallback) ?? fallback;
  const enters = createEntrance(deps);
  return {
    handler(request, response) {
      if (!enters(request, response)) return;
      if (nodeCalls !== undefined && isForNodes(request.headers, request.url)) nodeCalls.handler(request, response);
      else handler(request, response);
    },
    streams: fastPathStreams({
      ...deps,
      fastPathFor: (headers, path) => (isForNodes(headers, path) ? nodeCalls?.lane : deps.lane),
    }),
    gets: servesHttp ? plainGets({ ...deps, httpNow: () => http }) : undefined,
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
      // Only a pre-flight, which is no POST, would be answered here.
      writeHead: () => {},
      end: () => {},
    },
  );
  return extra;
}
