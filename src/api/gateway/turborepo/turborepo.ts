// The `turbo` gateway: Turborepo's remote cache. Each team has its own namespace.
//
// | request | effect |
// |---|---|
// | GET `/v8/artifacts/status` | reports that caching is enabled |
// | GET, HEAD, PUT `/v8/artifacts/HASH` | reads or stores a task's output with its `x-artifact-…` headers |
// | POST `/v8/artifacts` | returns the sizes of several artifacts |
// | POST `/v8/artifacts/events` | accepts and discards the client's hit and miss statistics |
// | OPTIONS on any of these | allows a client with `--preflight` to send its token |

import { Type } from '@sinclair/typebox';
import type { CacheKey, CacheKeyName, LiveCacheKey } from '../../../names/cache-key/cache-key.js';
import { keysToRead } from '../../auth/key-access.js';
import type { Exchange } from '../../http/exchange.js';
import { readBody } from '../../http/request-body.js';
import { type DescribeError, jsonBody, jsonResponse, type ResponseHeaders } from '../../http/response.js';
import type { Route, RouteMethod } from '../../http/router.js';
import { readJson } from '../../http/v1/json-body.js';
import type { GatewayRouteDeps } from '../gateway-deps.js';
import { readStoredKeys, readValue, refuseWhenFull, writeValue } from '../keyed-values.js';

/** Keys per Turborepo query. */
const keysRequestedCountMax = 10_000;

/** The artifact headers, by the names under which they are stored. */
const artifactHeaders = {
  duration: 'x-artifact-duration',
  tag: 'x-artifact-tag',
  sha: 'x-artifact-sha',
  dirtyHash: 'x-artifact-dirty-hash',
} as const;

const Hashes = Type.Object({ hashes: Type.Array(Type.String(), { maxItems: keysRequestedCountMax }) });

export function turborepoRoutes(deps: GatewayRouteDeps): Route[] {
  const nameOf = ({ query }: Exchange, key: string) => {
    const team = query.get('slug') ?? query.get('teamId') ?? '';
    return { namespace: `turbo/${team}`, key };
  };
  const routes: Route[] = [
    {
      path: '/v8/artifacts/status',
      methods: { GET: { need: 'fetch:blob', handle: () => jsonResponse(200, { status: 'enabled' }) } },
    },
    {
      path: '/v8/artifacts/events',
      methods: {
        POST: {
          need: 'fetch:blob',
          async handle(exchange) {
            for await (const _piece of readBody(exchange));
            return jsonResponse(200, {});
          },
        },
      },
    },
    {
      path: '/v8/artifacts',
      methods: {
        POST: {
          need: 'read:name',
          async handle(exchange) {
            const { hashes } = await readJson(exchange, Hashes);
            const findIn = ({ namespace }: CacheKeyName) =>
              readStoredKeys(
                deps,
                hashes.map((key) => ({ namespace, key })),
              );
            const [own, fallback] = await Promise.all(keysToRead(exchange.principal, nameOf(exchange, '')).map(findIn));
            return jsonResponse(
              200,
              Object.fromEntries(hashes.map((hash, index) => [hash, describe(own![index] ?? fallback?.[index])])),
            );
          },
        },
      },
    },
    {
      path: '/v8/artifacts/{hash}',
      methods: {
        GET: {
          need: 'read:name',
          handle: (exchange, hash) => readValue(deps, exchange, nameOf(exchange, hash), { headersOf }),
        },
        PUT: {
          need: 'write:name',
          parameters: ['slug', 'teamId'],
          async handle(exchange, hash) {
            const written = writeValue(deps, exchange, nameOf(exchange, hash), { details: detailsOf(exchange) });
            await written.catch(refuseWhenFull);
            return jsonResponse(200, { urls: [] });
          },
        },
      },
    },
  ];
  return routes.map(({ path, methods }) => ({
    path,
    methods: { ...methods, OPTIONS: preflight(Object.keys(methods)) },
    describeError,
  }));
}

/** Without `Access-Control-Allow-Origin`, this response lets no page of another origin send requests. */
function preflight(methods: readonly string[]): RouteMethod {
  const allow = [...methods, ...(methods.includes('GET') ? ['HEAD'] : []), 'OPTIONS'].join(', ');
  const allowedHeaders = ['Authorization', 'Content-Type', 'User-Agent', ...Object.values(artifactHeaders)].join(', ');
  const headers = { allow, 'access-control-allow-methods': allow, 'access-control-allow-headers': allowedHeaders };
  return { need: 'public', handle: () => ({ status: 204, headers }) };
}

/**
 * The OpenAPI description has the fields at the top, and the client reads them from `error`. A code that starts with
 * `remote_caching_` would make the client stop reading from the cache, too.
 */
const describeError: DescribeError = (code, message) => ({
  body: jsonBody({ code, message, error: { code, message } }),
});

function detailsOf(exchange: Exchange): CacheKey['details'] {
  const details: Record<string, string> = {};
  for (const [name, header] of Object.entries(artifactHeaders)) {
    const value = exchange.header(header);
    if (value !== undefined) details[name] = value;
  }
  return details;
}

function headersOf(details: CacheKey['details']): ResponseHeaders {
  const kept = Object.entries(artifactHeaders).filter(([name]) => details[name] !== undefined);
  return Object.fromEntries(kept.map(([name, header]) => [header, details[name]!]));
}

function describe(cacheKey: LiveCacheKey | undefined): object | null {
  if (cacheKey === undefined) return null;
  const { duration = 0, tag, sha, dirtyHash } = cacheKey.details;
  return { size: cacheKey.blob.size, taskDurationMs: Number(duration), tag, sha, dirtyHash };
}
