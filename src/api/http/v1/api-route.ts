// Declares a route of the LumeoFS API: path, request and response schemas, and handler. The routing table and the
// OpenAPI document are both generated from these declarations, so they cannot diverge.

import { type Static, type TObject, type TSchema, Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { CairnError } from '../../../base/errors.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import type { Permission } from '../../auth/principal.js';
import { blobTag, checkConditions, type Preconditions, preconditionsOf } from '../conditions.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, jsonBody, jsonResponse } from '../response.js';
import { changesData, type Route, type RouteMethod, type WorkerRule } from '../router.js';
import { checkShape, invalidParameter, refuseUnknownFields } from './check-shape.js';
import { readJson, readUnexpectedFields } from './json-body.js';
import { keepJsonAlive } from './keep-alive.js';

export interface ApiCall<Query, Body> {
  readonly exchange: Exchange;
  /** Returns the decoded path parameter `{name}`. */
  path(name: string): string;
  readonly query: Query;
  readonly body: Body;
  /** For routes with `isConditional`. Undefined if the request has no preconditions. */
  readonly preconditions: Preconditions | undefined;
}

interface RouteHead extends Pick<RouteMethod, 'advise'> {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly path: string;
  readonly summary: string;
  readonly need: Permission;
  /** See `RouteMethod`. */
  readonly refusedInMaintenance?: true;
  /** The handler checks the request's preconditions atomically with the change. */
  readonly isConditional?: true;
  readonly inWorkers?: WorkerRule;
  /** The descriptions of the optional request headers that the handler reads, by name. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** Request and response bodies other than JSON. */
export interface RouteMedia {
  /** The media type of the request body, which the handler reads itself. */
  readonly takes?: string;
  /** The fields of that body, if it is a form. */
  readonly form?: TObject;
  /** The media type of the response body. The handler then returns the whole `HttpResponse`. */
  readonly gives?: string;
}

interface RouteShapes<Query extends TObject, Body extends TSchema, Data extends TSchema> {
  readonly query?: Query;
  /** The schema of a JSON request body. */
  readonly body?: Body;
  /** The schema of the response's `data` field, if it has one. */
  readonly data?: Data;
}

type Handler = (call: ApiCall<unknown, unknown>) => unknown;

export type RouteDescription = RouteHead & RouteMedia & RouteShapes<TObject, TSchema, TSchema>;

export type ApiRoute = RouteDescription & { readonly handle: Handler };

/** Type-checks a handler against its schemas. It returns `data`, or an `HttpResponse` if the route sets `gives`. */
export function apiRoute<
  Query extends TObject = TObject,
  Body extends TSchema = TSchema,
  Data extends TSchema = TSchema,
>(
  route: RouteHead &
    RouteMedia &
    RouteShapes<Query, Body, Data> & {
      handle(call: ApiCall<Static<Query>, Static<Body>>): Promise<Static<Data>> | Static<Data>;
    },
): ApiRoute {
  return route as ApiRoute;
}

const noFields = Type.Object({});

/** Builds one routing table row per path, in order of first appearance. */
export function routerRows(routes: readonly ApiRoute[]): Route[] {
  const rows = new Map<string, { path: string; methods: Record<string, Route['methods'][string]> }>();
  for (const route of routes) {
    const row = rows.getOrInsert(route.path, { path: route.path, methods: {} });
    const names = [...route.path.matchAll(/\{(\w+)/g)].map(([, name]) => name!);
    row.methods[route.method] = {
      need: route.need,
      refusedInMaintenance: route.refusedInMaintenance,
      inWorkers: route.inWorkers,
      isConditional: route.isConditional,
      parameters: Object.keys((route.query ?? noFields).properties),
      advise: route.advise,
      handle: (exchange, ...parts) => serveRoute(route, exchange, (name) => decodePart(parts[names.indexOf(name)]!)),
    };
  }
  return [...rows.values()];
}

async function serveRoute(route: ApiRoute, exchange: Exchange, path: (name: string) => string): Promise<HttpResponse> {
  const query: Record<string, unknown> = readQuery(exchange.query, route.query ?? noFields);
  const body = route.body && (await readJson(exchange, route.body));
  if (changesData(route.method, route.need) && route.takes === undefined)
    refuseUnknownFields(
      body ?? (await readUnexpectedFields(exchange)),
      route.body ?? noFields,
      route.advise?.(exchange),
    );
  const work = route.handle({ exchange, path, query, body, preconditions: preconditionsOf(exchange) });
  if (typeof query.keep_alive_after === 'number' && exchange.method !== 'HEAD') {
    const early = await keepJsonAlive(exchange, query.keep_alive_after, Promise.resolve(work).then(envelopeOf));
    if (early !== undefined) return early;
  }
  const data = await work;
  return route.gives === undefined ? successResponse(exchange, data) : (data as HttpResponse);
}

export function envelopeOf(data: unknown): object {
  return { code: 0, message: 'success', ...(data !== undefined && { data }) };
}

/** The ETag of a response with this data. */
export function dataTag(data: unknown): string {
  return bodyTag(jsonBody(envelopeOf(data)));
}

/** The tag covers the JSON text without its final newline. */
function bodyTag(body: Uint8Array): string {
  return blobTag(digestBlob(body.subarray(0, -1)).hash);
}

/** Wraps `data` in the success envelope. A read gets the body's hash as its ETag, for conditional requests. */
function successResponse(exchange: Exchange, data: unknown): HttpResponse {
  const envelope = envelopeOf(data);
  if (exchange.method !== 'GET' && exchange.method !== 'HEAD') {
    return jsonResponse(200, envelope, { 'cache-control': 'no-store' });
  }
  const response = jsonResponse(200, envelope);
  const etag = bodyTag(response.body);
  const headers = { 'cache-control': 'no-cache', etag };
  const isUnmodified = checkConditions(exchange, etag) === 'not_modified';
  return isUnmodified ? { status: 304, headers } : { ...response, headers: { ...response.headers, ...headers } };
}

/** Decodes a path segment. Throws `invalid_argument` unless it is percent-encoded UTF-8. */
export function decodePart(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch (cause) {
    throw new CairnError('invalid_argument', `${JSON.stringify(part)} is not percent-encoded UTF-8`, { cause });
  }
}

/**
 * Parses and validates a URL's query: integers and strings, each at most once, and arrays of strings. It leaves unknown
 * parameters to the router. Throws `invalid_argument` naming the invalid parameter.
 */
export function readQuery<Shape extends TObject>(sent: URLSearchParams, shape: Shape): Static<Shape> {
  const values: Record<string, string | number | boolean | string[]> = {};
  for (const [name, { type }] of Object.entries(shape.properties)) {
    const [value, ...more] = sent.getAll(name);
    if (value === undefined) continue;
    if (type === 'array') values[name] = [value, ...more];
    else if (more.length > 0) throw invalidParameter(name, 'must not be repeated');
    else if (type === 'boolean' && (value === 'true' || value === 'false')) values[name] = value === 'true';
    else values[name] = type === 'integer' ? wholeNumber(name, value) : value;
  }
  return checkShape(Value.Default(shape, values), shape);
}

function wholeNumber(name: string, text: string): number {
  const number = /^[-+]?\d+$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(number)) throw invalidParameter(name, 'must be an integer');
  return number;
}
