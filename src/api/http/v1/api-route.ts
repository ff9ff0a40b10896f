// One route of the LumeoFS API: its path, what it takes, what it answers, and its handler. The router's table and the OpenAPI
// document are both made from these descriptions, so that they cannot differ.

import { type Static, type TObject, type TSchema, Type } from '@sinclair/typebox';
import { CairnError } from '../../../base/errors.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import type { Permission } from '../../auth/principal.js';
import { blobTag, checkConditions, conditionOf, requireConditions } from '../conditions.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, jsonResponse } from '../response.js';
import type { Route } from '../router.js';
import { readJson } from './json-body.js';
import { readQuery } from './read-query.js';

export interface ApiCall<Query, Body> {
  readonly exchange: Exchange;
  /** What stands in the path for `{name}`, decoded. */
  path(name: string): string;
  readonly query: Query;
  readonly body: Body;
  /** For routes that say `isConditional`; undefined when the request has no conditions. */
  readonly checkTag: CheckTag | undefined;
}

/** `failed_precondition` unless the request's conditions hold for something with this tag, or that does not exist (undefined). */
export type CheckTag = (tag: string | undefined, modifiedAt?: number) => void;

interface RouteHead {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly path: string;
  readonly summary: string;
  /** What its callers must be allowed to do. */
  readonly need: Permission;
  /** The handler has the request's conditions checked in the same step as the change. */
  readonly isConditional?: true;
}

/** What the request and the answer are made of, as far as it is not JSON. */
export interface RouteMedia {
  /** Media type of the request's body, which the handler reads by itself. */
  readonly takes?: string;
  /** Media type of the answer's body. The handler makes the whole `HttpResponse` then. */
  readonly gives?: string;
}

interface RouteShapes<Query extends TObject, Body extends TSchema, Data extends TSchema> {
  readonly query?: Query;
  /** Shape of a JSON body. */
  readonly body?: Body;
  /** Shape of the answer's `data`; without it the answer has none. */
  readonly data?: Data;
}

type Handler = (call: ApiCall<unknown, unknown>) => unknown;

export type ApiRoute = RouteHead & RouteMedia & RouteShapes<TObject, TSchema, TSchema> & { readonly handle: Handler };

/** Checks that a handler fits the shapes. It returns the answer's `data`, or an `HttpResponse` where the route says what it `gives`. */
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

const noQuery = Type.Object({});

/** Rows for the router: one for each path, in the order in which the paths first come. */
export function routerRows(routes: readonly ApiRoute[]): Route[] {
  const rows = new Map<string, { path: string; methods: Record<string, Route['methods'][string]> }>();
  for (const route of routes) {
    const row = rows.get(route.path) ?? { path: route.path, methods: {} };
    rows.set(route.path, row);
    const names = [...route.path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name!);
    row.methods[route.method] = {
      need: route.need,
      isConditional: route.isConditional,
      handle: (exchange, ...parts) => answer(route, exchange, (name) => decodePart(parts[names.indexOf(name)]!)),
    };
  }
  return [...rows.values()];
}

async function answer(route: ApiRoute, exchange: Exchange, path: (name: string) => string): Promise<HttpResponse> {
  const query = readQuery(exchange.query, route.query ?? noQuery);
  const body = route.body && (await readJson(exchange, route.body));
  const checkTag: CheckTag = (tag, modifiedAt) => requireConditions(exchange, tag, modifiedAt);
  const hasConditions = conditionOf(exchange) !== undefined;
  const data = await route.handle({ exchange, path, query, body, checkTag: hasConditions ? checkTag : undefined });
  return route.gives === undefined ? answerSuccess(exchange, data) : (data as HttpResponse);
}

function envelopeOf(data: unknown): object {
  return { code: 0, message: 'success', ...(data !== undefined && { data }) };
}

/** The entity tag of an answer with this data. */
export function dataTag(data: unknown): string {
  return blobTag(digestBlob(Buffer.from(JSON.stringify(envelopeOf(data)))).hash);
}

/** The answer to a call that succeeded. To a read it has an entity tag, the hash of its text, by which clients may ask again. */
function answerSuccess(exchange: Exchange, data: unknown): HttpResponse {
  const envelope = envelopeOf(data);
  if (exchange.method !== 'GET' && exchange.method !== 'HEAD') {
    return jsonResponse(200, envelope, { 'cache-control': 'no-store' });
  }
  const etag = dataTag(data);
  const headers = { 'cache-control': 'no-cache', etag };
  const isUnmodified = checkConditions(exchange, etag) === 'not_modified';
  return isUnmodified ? { status: 304, headers } : jsonResponse(200, envelope, headers);
}

/** A part of a path. `invalid_argument` if it is not percent-encoded UTF-8. */
export function decodePart(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch (cause) {
    throw new CairnError('invalid_argument', `${JSON.stringify(part)} is not percent-encoded UTF-8`, { cause });
  }
}
