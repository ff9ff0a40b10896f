// Generates the OpenAPI 3.1 document from the route declarations.

import type { TObject, TSchema } from '@sinclair/typebox';
import { changeConditions } from '../conditions.js';
import { changesData } from '../router.js';
import type { RouteDescription } from './api-route.js';
import { binary, errorBody } from './schemas.js';

type Json = { readonly [name: string]: unknown };

export function openApiDocument(routes: readonly RouteDescription[], version: string): Json {
  const named = new Map<string, unknown>();
  const paths: Record<string, Record<string, unknown>> = {};
  for (const route of routes) {
    const path = route.path.replace('...}', '}');
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operation(route, named) };
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Cairn file API', version },
    paths,
    // A server without accounts, a public namespace and a link need no credentials.
    security: [{ token: [] }, { password: [] }, {}],
    components: {
      schemas: Object.fromEntries(named),
      securitySchemes: { token: { type: 'http', scheme: 'bearer' }, password: { type: 'http', scheme: 'basic' } },
    },
  };
}

function operation(route: RouteDescription, named: Map<string, unknown>): Json {
  const body = requestBody(route, named);
  return {
    summary: route.summary,
    ...(changesData(route.method, route.need) && { description: 'An unknown parameter or field gets the status 400.' }),
    parameters: [...pathParameters(route.path), ...queryParameters(route.query, named), ...headerParameters(route)],
    ...(body && { requestBody: { required: true, content: body } }),
    responses: {
      200: { description: 'Success', content: responseBody(route, named) },
      ...(route.method === 'PUT' &&
        route.gives !== undefined && { 201: { description: 'A new file', content: responseBody(route, named) } }),
      default: { description: 'Error', content: { 'application/json': { schema: plain(errorBody, named) } } },
    },
  };
}

function headerParameters({ isConditional, headers = {} }: RouteDescription): Json[] {
  const names = [...(isConditional ? changeConditions : []), ...Object.keys(headers)];
  return names.map((name) => ({
    name,
    in: 'header',
    required: false,
    description: headers[name],
    schema: { type: 'string' },
  }));
}

function requestBody({ takes, form, body }: RouteDescription, named: Map<string, unknown>): Json | undefined {
  if (takes !== undefined) return { [takes]: { schema: plain(form ?? binary, named) } };
  return body && { 'application/json': { schema: plain(body, named) } };
}

function responseBody({ gives, data }: RouteDescription, named: Map<string, unknown>): Json {
  if (gives !== undefined && data === undefined) return { [gives]: {} };
  const properties = { code: { const: 0 }, message: { const: 'success' }, ...(data && { data: plain(data, named) }) };
  return { 'application/json': { schema: { type: 'object', properties, required: Object.keys(properties) } } };
}

function pathParameters(path: string): Json[] {
  const names = [...path.matchAll(/\{(\w+)/g)].map(([, name]) => name);
  return names.map((name) => ({ name, in: 'path', required: true, schema: { type: 'string' } }));
}

function queryParameters(query: TObject | undefined, named: Map<string, unknown>): Json[] {
  return Object.entries(query?.properties ?? {}).map(([name, schema]) => ({
    name,
    in: 'query',
    required: query!.required?.includes(name) === true,
    schema: plain(schema, named),
  }));
}

/** Converts to plain JSON Schema. A schema with an `$id` is added to `named` and replaced by a reference. */
function plain(value: unknown, named: Map<string, unknown>): unknown {
  if (Array.isArray(value)) return value.map((each) => plain(each, named));
  if (typeof value !== 'object' || value === null) return value;
  const { $id, ...rest } = value as TSchema;
  const copy = Object.fromEntries(Object.entries(rest).map(([key, each]) => [key, plain(each, named)]));
  if ($id === undefined) return copy;
  named.set($id, copy);
  return { $ref: `#/components/schemas/${$id}` };
}
