// The general HTTP handler: routes, authorizes and serves a request. Every request produces exactly one call record,
// even if the client disconnects or the route fails.
// Simple GETs of small content and of ranges normally take the fast path in get-fast-path.ts instead.

import { type CairnError, errorCode } from '../../base/errors.js';
import type { Logger } from '../../base/monitoring/logger.js';
import { type AnonymousRequests, markAnonymous } from '../auth/anonymous-requests.js';
import type { Authorizer } from '../auth/authorizer.js';
import { type Connection, clientOf, type ProxyDeps } from '../auth/connection.js';
import { operationOf, type Permission } from '../auth/principal.js';
import type { AuditMark, CallObserver } from '../common/call-log.js';
import { failResponse } from '../common/contain-errors.js';
import type { GetListener } from '../common/get-fast-path-connections.js';
import type { NodeRequest, NodeResponse, RequestListener } from '../common/request-listener.js';
import { Exchange, type ExchangeDeps } from './exchange.js';
import { type FastPathGetDeps, fitsGetFastPath, serveFastPathGet } from './get-fast-path.js';
import { withoutLink } from './link-routes.js';
import type { HttpResponse } from './response.js';
import { type Found, type Route, type RoutePath, Router, type RouterDeps, routesAt } from './router.js';
import { type RoutesDeps, routes } from './routes.js';
import { saveRoute } from './save-route.js';
import { sendResponse } from './send-response.js';

export interface HandlerDeps extends ExchangeDeps, RouterDeps, ProxyDeps, Pick<FastPathGetDeps, 'store' | 'random'> {
  /** Consulted before any request body is read. */
  readonly authorizer: Authorizer;
  /** Limits the requests that are not admitted. */
  readonly anonymous: AnonymousRequests;
  readonly logger: Logger;
  /** Responds in place of the route if the check of a caller's credentials fails, or throws. */
  readonly respondToRefused?: ((exchange: Exchange, error: unknown) => HttpResponse) | undefined;
  /** May replace the error response of any request. */
  readonly respondToFailed?: ((exchange: Exchange, error: unknown) => HttpResponse | undefined) | undefined;
  nextCallId(): string;
  readonly onCall: CallObserver;
}

export interface HttpDeps extends Omit<HandlerDeps, 'store'>, RoutesDeps {
  /** Additional routes: the file API, the web UI and gateways. */
  readonly apiRoutes?: readonly Route[] | undefined;
  /** In a worker: the paths of the main thread's routes, so that a request matches the same route in every thread. */
  readonly allPaths?: readonly RoutePath[] | undefined;
  /** Applied to every route, to restrict what the server offers. */
  readonly guardRoute?: ((route: Route) => Route) | undefined;
}

export interface HttpHandler {
  readonly handler: RequestListener;
  readonly router: Pick<Router, 'isForWorkers' | 'paths'>;
  /** The GET fast path. */
  readonly gets: GetListener;
  /** Sends an error response without routing the request. */
  refuse(request: NodeRequest, response: NodeResponse, error: CairnError): void;
  /** Resolves when the requests now in flight have ended. */
  settled(): Promise<void>;
}

/** The handler of Cairn's own routes. */
export function httpHandler(deps: HttpDeps): HttpHandler {
  const find = (path: string) => handler.router.find('GET', path);
  const own = [...routes(deps), saveRoute({ ...deps, find }), ...(deps.apiRoutes ?? [])];
  const all = deps.allPaths ? routesAt(deps.allPaths, own) : own;
  const handler: ReturnType<typeof routedHandler> = routedHandler(
    deps,
    deps.guardRoute ? all.map(deps.guardRoute) : all,
  );
  return handler;
}

export function routedHandler(deps: HandlerDeps, all: readonly Route[]): HttpHandler & { readonly router: Router } {
  const { dialect } = deps;
  const router = new Router(all, deps);
  const inFlight = new Set<Promise<void>>();

  function run(
    exchange: Exchange,
    { peer, address }: Connection,
    { name, need, handle }: Pick<Found, 'name' | 'need' | 'handle'>,
  ): void {
    const started = deps.clock.monotonic();
    const id = deps.nextCallId();
    const call = ended(deps, exchange, address, handle).then(() => {
      inFlight.delete(call);
      exchange.buffers.end(exchange.isSent);
      const { account, principal: caller, code, bytesIn, bytesOut, fault } = exchange;
      if (fault !== undefined) deps.logger.error({ err: fault, code, method: name, call: id }, 'call failed');
      const milliseconds = deps.clock.monotonic() - started;
      const audit = auditMarkOf(exchange, need);
      deps.onCall({
        id,
        peer,
        account,
        caller,
        protocol: dialect?.protocol ?? 'http',
        method: name,
        code,
        bytesIn,
        bytesOut,
        milliseconds,
        audit,
        miss: exchange.miss,
      });
    });
    inFlight.add(call);
  }

  return {
    router,
    gets: {
      admits: fitsGetFastPath,
      serve(get, socket) {
        const serving = serveFastPathGet(deps, router, get, socket);
        if (typeof serving === 'boolean') return serving;
        const forget = () => void inFlight.delete(call);
        const call: Promise<void> = serving.then(forget, forget);
        inFlight.add(call);
        return serving;
      },
    },
    handler(request, response) {
      const exchange = new Exchange(request, response, deps);
      const { name, need, isEndless, handle, describeError } = router.find(
        exchange.method,
        exchange.path,
        exchange.header('accept'),
        request,
      );
      if (describeError !== undefined) exchange.describeError = describeError;
      const connection = clientOf(deps, request);
      run(exchange, connection, {
        name,
        need,
        async handle() {
          const { address, certificateName } = connection;
          const isTranslated = dialect !== undefined && need !== 'public' && !deps.authorizer.isOpen();
          const authorization = isTranslated
            ? await dialect.authorizationOf(exchange)
            : exchange.header('authorization');
          const admitted = deps.authorizer.admit({ authorization, address, certificateName }, need);
          let principal: Awaited<typeof admitted>;
          try {
            principal = admitted instanceof Promise ? await admitted : admitted;
          } catch (error) {
            if (deps.respondToRefused === undefined) throw error;
            return deps.respondToRefused(exchange, error);
          }
          exchange.admitted(deps.authorizer, principal, need, { isEndless });
          if (exchange.isAdmitted) return handle(exchange);
          // A public route may find credentials in the path or the body. If it does not, `ended` counts the request again.
          const leave = deps.anonymous.enter(address, () => {
            if (!exchange.isAdmitted) exchange.abortResponse();
          });
          try {
            return await handle(exchange);
          } finally {
            leave();
          }
        },
      });
    },
    refuse(request, response, error) {
      const exchange = new Exchange(request, response, deps);
      run(exchange, clientOf(deps, request), {
        name: 'refused',
        need: 'public',
        handle() {
          throw error;
        },
      });
    },
    async settled() {
      await Promise.all(inFlight);
    },
  };
}

/** Refusals, deletions, moves and the changes that need an admin belong in the audit log. */
function auditMarkOf(
  { refusal, method, path, subjectName, newName, auditDetails }: Exchange,
  need: Permission,
): AuditMark | undefined {
  const isDeletion = operationOf(need) === 'delete' || (method === 'DELETE' && need !== 'public');
  const change = isDeletion ? 'delete' : need === 'admin' && method !== 'GET' ? 'cluster' : undefined;
  const event = refusal?.event ?? (newName === undefined ? change : 'move');
  return (
    event && {
      ...refusal,
      event,
      details: { path: withoutLink(path), name: subjectName, new_name: newName, ...auditDetails, ...refusal?.details },
    }
  );
}

/** Runs the handler, and resolves when the response is closed. Never rejects. */
async function ended(deps: HandlerDeps, exchange: Exchange, address: string, handle: Found['handle']): Promise<void> {
  const { request, response } = exchange;
  try {
    let result: HttpResponse | undefined;
    let lacksCredentials = false;
    try {
      result = await handle(exchange);
    } catch (error) {
      // The reader of a public namespace has asked for another one.
      lacksCredentials = exchange.account === '' && errorCode(error) === 'unauthenticated';
      result = deps.respondToFailed?.(exchange, error);
      if (result === undefined) throw error;
    } finally {
      if ((lacksCredentials || !exchange.isAdmitted) && !deps.authorizer.isOpen()) {
        markAnonymous(request, response);
        deps.anonymous.enterUntilClosed(address, response);
      }
    }
    await sendResponse(exchange, result);
  } catch (error) {
    try {
      exchange.respondWithError(error);
    } catch (unsent) {
      failResponse(deps.logger, response, unsent);
    }
  }
  await exchange.whenClosed;
}
