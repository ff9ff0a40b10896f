// The HTTP router. In a route's path, `{name}` matches within one segment and `{name...}` matches across segments; the
// handler receives the matches undecoded. The first matching route wins. HEAD uses the GET handler, and OPTIONS lists
// the route's methods unless it has its own handler.

import type { Eventual } from '../../base/async/eventual.js';
import { CairnError } from '../../base/errors.js';
import { refuseUnknownNames } from '../../base/unknown-names.js';
import { operationOf, type Permission } from '../auth/principal.js';
import type { WatchOptions } from '../auth/revocation-watch.js';
import { noRouteMessage } from '../common/error-map.js';
import type { NodeRequest } from '../common/request-listener.js';
import { refuseConditions } from './conditions.js';
import type { Exchange } from './exchange.js';
import type { ContentRequest, OpenContent } from './open-content.js';
import { type DescribeError, type HttpResponse, Refusal } from './response.js';

export type RouteHandler = (exchange: Exchange, ...parts: string[]) => Promise<HttpResponse> | HttpResponse;

type OpenRange = (request: ContentRequest, ...parts: string[]) => Eventual<OpenContent | undefined>;

/**
 * Whether a worker thread that has the route serves a request itself. It forwards all others to the main thread. The
 * writes of files are `unlessTracing`, because a trace does not follow them to the main thread's commit.
 */
export type WorkerRule = boolean | 'unlessTracing';

export interface RouteMethod extends WatchOptions {
  /** The required permission. */
  readonly need: Permission;
  /** The server refuses the request in maintenance. Without this, it refuses only the new blobs and keys that the handler stores. */
  readonly refusedInMaintenance?: true | ((exchange: Exchange) => boolean) | undefined;
  readonly handle: RouteHandler;
  /**
   * For the GET fast path: authorizes and opens the content that `handle` would describe or send uncompressed.
   * If it throws or returns undefined, `handle` gets the request.
   */
  readonly openRange?: OpenRange | undefined;
  /** Whether the handler evaluates preconditions. If not, the router refuses conditional writes. */
  readonly isConditional?: boolean | undefined;
  /** The names in the query of a method that changes data. The router refuses all others. Default: none. */
  readonly parameters?: readonly string[] | 'unchecked' | undefined;
  /** What that refusal advises, in place of the list of names. */
  readonly advise?: ((exchange: Exchange) => string | undefined) | undefined;
  readonly inWorkers?: WorkerRule | undefined;
  /** For a protocol that has several calls on one method and path. The first that matches a request replaces this method. */
  readonly calls?: readonly RouteCall[] | undefined;
}

type CallHead = Pick<NodeRequest, 'url' | 'headers'>;

export interface RouteCall extends RouteMethod {
  /** For logs and metrics. */
  readonly name: string;
  matches(request: CallHead): boolean;
}

export interface Route {
  /** For example `/blobs/{hash}`. Besides placeholders, only letters, digits, slashes and dots are allowed. */
  readonly path: string;
  /** If set, the route matches only requests whose Accept header names this type explicitly. */
  readonly accept?: string | undefined;
  readonly methods: Readonly<Record<string, RouteMethod>>;
  /** For all methods without a rule of their own. */
  readonly inWorkers?: WorkerRule | undefined;
  /** Formats errors for this route's clients. */
  readonly describeError?: DescribeError | undefined;
}

export type RoutePath = Pick<Route, 'path' | 'accept'>;

/** Orders the routes like `paths`. A path that they lack gets a route without methods, so that no later route matches it. */
export function routesAt(paths: readonly RoutePath[], routes: readonly Route[]): Route[] {
  return paths.map(
    ({ path, accept }) =>
      routes.find((route) => route.path === path && route.accept === accept) ?? { path, accept, methods: {} },
  );
}

/** The result of routing. `name` identifies the method and route in logs and metrics. */
export interface Found extends WatchOptions {
  readonly name: string;
  readonly need: Permission;
  readonly handle: (exchange: Exchange) => Promise<HttpResponse> | HttpResponse;
  readonly describeError?: DescribeError | undefined;
}

/** The result of routing on the GET fast path. */
export interface FoundRange extends Pick<Found, 'name' | 'need'> {
  readonly openRange: OpenRange;
  readonly parts: readonly string[];
}

export interface RouterDeps {
  /** May say why a path has no route. */
  readonly explainUnknownPath?: ((path: string) => string | undefined) | undefined;
  /** Throws during maintenance. */
  readonly refuseWrites?: (() => void) | undefined;
}

interface Row {
  readonly route: Route;
  readonly pattern: RegExp;
}

export class Router {
  readonly routes: readonly Row[];
  /** The rows that can match a path with this first segment. `#anywhere` has those that can match any. */
  readonly #bySegment = new Map<string, readonly Row[]>();
  readonly #anywhere: readonly Row[];
  readonly #rangeRoutes: readonly (Omit<FoundRange, 'parts'> & { readonly pattern: RegExp })[];

  constructor(
    routes: readonly Route[],
    private readonly deps: RouterDeps = {},
  ) {
    this.routes = routes.map((route) => ({ route, pattern: patternOf(route.path) }));
    const segmentOf = ({ route }: Row) => firstSegment(route.path);
    this.#anywhere = this.routes.filter((row) => segmentOf(row).includes('{'));
    for (const segment of new Set(this.routes.map(segmentOf))) {
      this.#bySegment.set(
        segment,
        this.routes.filter((row) => segmentOf(row) === segment || this.#anywhere.includes(row)),
      );
    }
    this.#rangeRoutes = this.routes.flatMap(({ route: { path, methods }, pattern }) => {
      const get = methods.GET;
      return get?.openRange ? [{ name: `GET ${path}`, need: get.need, openRange: get.openRange, pattern }] : [];
    });
  }

  get paths(): RoutePath[] {
    return this.routes.map(({ route: { path, accept } }) => ({ path, accept }));
  }

  find(method: string, path: string, accept = '', request?: CallHead): Found {
    const match = this.#match(path, accept);
    if (match === undefined) {
      return other(() => {
        throw new CairnError('not_found', this.deps.explainUnknownPath?.(path) ?? noRouteMessage);
      });
    }
    const { route, parts } = match;
    const found = route.methods[method === 'HEAD' ? 'GET' : method];
    if (Object.hasOwn(route.methods, method === 'HEAD' ? 'GET' : method) && found !== undefined) {
      const call = request && found.calls?.find((each) => each.matches(request));
      const { need, isEndless, handle, refusedInMaintenance: refused, isConditional = false } = call ?? found;
      const { parameters = [], advise } = call ?? found;
      return {
        name: call?.name ?? `${method} ${route.path}`,
        need,
        isEndless,
        describeError: route.describeError,
        handle: (exchange) => {
          if (refused === true || refused?.(exchange)) this.deps.refuseWrites?.();
          if (!isConditional) refuseConditions(exchange);
          if (parameters !== 'unchecked' && changesData(method, need) && exchange.query.size > 0)
            refuseUnknownNames(exchange.query.keys(), parameters, 'a query parameter', advise?.(exchange));
          return handle(exchange, ...parts);
        },
      };
    }
    const allow = allowedMethods(route).join(', ');
    if (method === 'OPTIONS') return other(() => ({ status: 204, headers: { allow } }));
    return other(() => {
      throw new Refusal(new CairnError('unimplemented', `${route.path} supports only ${allow}`), { allow }, 405);
    });
  }

  /** Considers only the routes with `openRange`, which must therefore decline the paths of earlier routes. */
  findRange(path: string): FoundRange | undefined {
    for (const { name, need, openRange, pattern } of this.#rangeRoutes) {
      const match = pattern.exec(path);
      if (match !== null) return { name, need, openRange, parts: match.slice(1) };
    }
    return undefined;
  }

  isForWorkers(request: NodeRequest, isTracing: boolean): boolean {
    const { method = '', url = '', headers } = request;
    const route = this.#match(url.split('?', 1)[0]!, headers.accept ?? '')?.route;
    const found = route?.methods[method === 'HEAD' ? 'GET' : method];
    const rule = (found?.calls?.find((each) => each.matches(request)) ?? found)?.inWorkers ?? route?.inWorkers ?? false;
    return rule === 'unlessTracing' ? !isTracing : rule;
  }

  #match(path: string, accept: string): { route: Route; parts: string[] } | undefined {
    for (const { route, pattern } of this.#bySegment.get(firstSegment(path)) ?? this.#anywhere) {
      if (route.accept !== undefined && !accepts(accept, route.accept)) continue;
      const match = pattern.exec(path);
      if (match !== null) return { route, parts: match.slice(1) };
    }
    return undefined;
  }
}

/** Some reads use POST, for the size of their request. */
export function changesData(method: string, need: Permission): boolean {
  return method !== 'GET' && method !== 'HEAD' && method !== 'OPTIONS' && operationOf(need) !== 'read';
}

/** Whether the Accept header names the type explicitly, with a non-zero weight. */
export function accepts(header: string, type: string): boolean {
  if (header.length < type.length) return false;
  return header.split(',').some((range) => {
    const [name, ...parameters] = range.split(';').map((part) => part.trim().toLowerCase());
    return name === type && !parameters.some((parameter) => /^q=0(\.0*)?$/.test(parameter));
  });
}

/** Responses about unknown paths and unsupported methods need no credentials. */
function other(handle: Found['handle']): Found {
  return { name: 'other', need: 'public', handle };
}

function firstSegment(path: string): string {
  const end = path.indexOf('/', 1);
  return end < 0 ? path : path.slice(0, end);
}

function patternOf(path: string): RegExp {
  const pattern = path
    .replaceAll('.', '\\.')
    .replace(/\{\w+(\\\.\\\.\\\.)?\}/g, (_, rest?: string) => (rest === undefined ? '([^/]*)' : '(.*)'));
  return new RegExp(`^${pattern}$`, 's');
}

function allowedMethods(route: Route): string[] {
  const methods = Object.keys(route.methods);
  return [...new Set([...methods, ...(methods.includes('GET') ? ['HEAD'] : []), 'OPTIONS'])];
}
