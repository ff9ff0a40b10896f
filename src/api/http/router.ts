// Finds the handler that answers a request. In a route's path `{name}` matches one segment, or the part of it beside other
// text, and `{name...}` matches all the rest; the handler gets what they have matched, as it was sent. The first route that
// matches counts. HEAD requests go to the handler of GET, and OPTIONS is answered from the table unless it has a handler.

import { CairnError, type ErrorCode } from '../../base/errors.js';
import type { Permission } from '../auth/principal.js';
import { refuseConditions } from './conditions.js';
import type { Exchange } from './exchange.js';
import { type HttpResponse, Refusal } from './response.js';

export type RouteHandler = (exchange: Exchange, ...parts: string[]) => Promise<HttpResponse> | HttpResponse;

export interface RouteMethod {
  /** What its callers must be allowed to do. */
  readonly need: Permission;
  readonly handle: RouteHandler;
  /** The handler checks the conditions of a request. For all other handlers, a change with conditions is refused. */
  readonly isConditional?: boolean | undefined;
}

export interface Route {
  /** Such as `/blobs/{hash}`. Letters, digits, slashes and dots beside the names. */
  readonly path: string;
  /** Only requests that accept this type by name find the route. For all others it does not exist. */
  readonly accept?: string | undefined;
  readonly methods: Readonly<Record<string, RouteMethod>>;
  /** Errors in the form that the clients of this route read. */
  readonly describeError?: DescribeError | undefined;
}

/** The JSON that stands for an error in an answer. */
export type DescribeError = (code: ErrorCode, message: string) => unknown;

/** The handler of a request. `name` is the same for all requests of a kind, for logs and metrics. */
export interface Found {
  readonly name: string;
  readonly need: Permission;
  readonly handle: (exchange: Exchange) => Promise<HttpResponse> | HttpResponse;
  readonly describeError?: DescribeError | undefined;
}

export class Router {
  readonly #routes: readonly { readonly route: Route; readonly pattern: RegExp }[];

  constructor(routes: readonly Route[]) {
    this.#routes = routes.map((route) => ({ route, pattern: patternOf(route.path) }));
  }

  /** `accept` is the header of that name. */
  find(method: string, path: string, accept = ''): Found {
    const match = this.#match(path, accept);
    if (match === undefined) {
      return other(() => {
        throw new CairnError('not_found', 'there is nothing here');
      });
    }
    const { route, parts } = match;
    const found = route.methods[method === 'HEAD' ? 'GET' : method];
    if (Object.hasOwn(route.methods, method === 'HEAD' ? 'GET' : method) && found !== undefined) {
      const { need, handle, isConditional = false } = found;
      return {
        name: `${method} ${route.path}`,
        need,
        describeError: route.describeError,
        handle(exchange) {
          if (!isConditional) refuseConditions(exchange);
          return handle(exchange, ...parts);
        },
      };
    }
    const allow = allowedMethods(route).join(', ');
    if (method === 'OPTIONS') return other(() => ({ status: 204, headers: { allow } }));
    return other(() => {
      throw new Refusal(new CairnError('unimplemented', `${route.path} takes ${allow}`), { allow }, 405);
    });
  }

  #match(path: string, accept: string): { route: Route; parts: string[] } | undefined {
    for (const { route, pattern } of this.#routes) {
      if (route.accept !== undefined && !accepts(accept, route.accept)) continue;
      const match = pattern.exec(path);
      if (match !== null) return { route, parts: match.slice(1) };
    }
    return undefined;
  }
}

/** Whether a header names the type itself, and does not refuse it. */
function accepts(header: string, type: string): boolean {
  if (header.length < type.length) return false;
  return header.split(',').some((range) => {
    const [name, ...parameters] = range.split(';').map((part) => part.trim().toLowerCase());
    return name === type && !parameters.some((parameter) => /^q=0(\.0*)?$/.test(parameter));
  });
}

/** That a path does not exist, and which methods a path takes, is public. */
function other(handle: Found['handle']): Found {
  return { name: 'other', need: 'public', handle };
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
