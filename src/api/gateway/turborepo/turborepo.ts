// The `turbo` gateway: Turborepo's remote cache. Each team has its own namespace.
//
// | request | effect |
// |---|---|
// | GET `/v8/artifacts/status` | reports that caching is enabled |
// | GET, HEAD, PUT `/v8/artifacts/HASH` | reads or stores a task's output with its `x-artifact-…` headers |
// | POST `/v8/artifacts` | returns the sizes of several artifacts |
// | POST `/v8/artifacts/events` | accepts and discards the client's hit and miss statistics |

import { Type } from '@sinclair/typebox';
import { hashKey } from '../../../base/digest.js';
import type { ErrorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { type Reference, readReference } from '../../../names/cache-key/reference.js';
import type { Exchange } from '../../http/exchange.js';
import { readBody } from '../../http/request-body.js';
import { jsonResponse, type ResponseHeaders } from '../../http/response.js';
import type { Route } from '../../http/router.js';
import { readJson } from '../../http/v1/json-body.js';
import type { GatewayDeps } from '../gateway-deps.js';
import { readValue, refuseWhenFull, writeValue } from '../keyed-values.js';

/** The artifact headers, by the names under which they are stored. */
const artifactHeaders = {
  duration: 'x-artifact-duration',
  tag: 'x-artifact-tag',
  dirtyHash: 'x-artifact-dirty-hash',
} as const;

const Hashes = Type.Object({ hashes: Type.Array(Type.String(), { maxItems: limits.keysRequestedCountMax }) });

export function turborepoRoutes(deps: GatewayDeps): Route[] {
  const nameOf = ({ query }: Exchange, key: string) => {
    const team = query.get('slug') ?? query.get('teamId') ?? '';
    return { namespace: `turbo/${team}`, key };
  };
  const routes: Route[] = [
    {
      path: '/v8/artifacts/status',
      methods: { GET: { need: 'read', handle: () => jsonResponse(200, { status: 'enabled' }) } },
    },
    {
      path: '/v8/artifacts/events',
      methods: {
        POST: {
          need: 'read',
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
          need: 'read',
          async handle(exchange) {
            const { hashes } = await readJson(exchange, Hashes);
            return jsonResponse(200, await describeMany(deps, hashes, (hash) => nameOf(exchange, hash)));
          },
        },
      },
    },
    {
      path: '/v8/artifacts/{hash}',
      methods: {
        GET: {
          need: 'read',
          handle: (exchange, hash) => readValue(deps, exchange, nameOf(exchange, hash), { headersOf }),
        },
        PUT: {
          need: 'write',
          async handle(exchange, hash) {
            const written = writeValue(deps, exchange, nameOf(exchange, hash), detailsOf(exchange));
            await written.catch((error: Error) => refuseWhenFull(exchange, error));
            return jsonResponse(200, { urls: [] });
          },
        },
      },
    },
  ];
  return routes.map((route) => ({ ...route, describeError }));
}

/** Turborepo warns about error bodies in any other format, and disables the cache for `remote_caching_disabled`. */
function describeError(code: ErrorCode, message: string): unknown {
  return { error: { code: code === 'permission_denied' ? 'remote_caching_disabled' : code, message } };
}

function detailsOf(exchange: Exchange): Reference['details'] {
  const details: Record<string, string> = {};
  for (const [name, header] of Object.entries(artifactHeaders)) {
    const value = exchange.header(header);
    if (value !== undefined) details[name] = value;
  }
  return details;
}

function headersOf(details: Reference['details']): ResponseHeaders {
  const kept = Object.entries(artifactHeaders).filter(([name]) => details[name] !== undefined);
  return Object.fromEntries(kept.map(([name, header]) => [header, details[name]!]));
}

async function describeMany(
  { keyRecords, blobs }: GatewayDeps,
  hashes: readonly string[],
  nameOf: (hash: string) => Parameters<typeof readReference>[1],
): Promise<Record<string, unknown>> {
  const found = await Promise.all(hashes.map((hash) => readReference(keyRecords, nameOf(hash))));
  const known = found.filter((reference) => reference !== undefined);
  const stats = await blobs.stat(known.map(({ blob }) => blob.hash));
  const here = new Set(known.filter((_, index) => stats[index] !== undefined).map(({ blob }) => hashKey(blob.hash)));
  const described = found.map((reference) => {
    if (reference === undefined || !here.has(hashKey(reference.blob.hash))) return null;
    const { blob, details } = reference;
    const tag = details.tag === undefined ? {} : { tag: details.tag };
    return { size: blob.size, taskDurationMs: Number(details.duration ?? 0), ...tag };
  });
  return Object.fromEntries(hashes.map((hash, index) => [hash, described[index]]));
}
