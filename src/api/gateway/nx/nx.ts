// The gateway `nx`: the self-hosted cache of Nx. Nx ends a build for any answer that it does not expect, so whatever goes wrong
// here is told as what it ignores: a miss, or a result that need not be stored.
//
// | request | does |
// |---|---|
// | GET `/v1/cache/HASH` | 200 with what a task has made, or 404 |
// | PUT `/v1/cache/HASH` | 200 when it is stored, 409 when it was there, 403 when it cannot be stored |
// | the same below `/nx/NAMESPACE` | keeps what several workspaces store apart |

import { CairnError, type ErrorCode, errorCode } from '../../../base/errors.js';
import { readReference } from '../../../names/reference/reference.js';
import type { Exchange } from '../../http/exchange.js';
import { type HttpResponse, Refusal } from '../../http/response.js';
import type { Route, RouteMethod } from '../../http/router.js';
import type { GatewayDeps } from '../gateway-deps.js';
import { readValue, writeValue } from '../keyed-values.js';

/** Mistakes of whoever has set up the client: these may end a build. */
const toldAsTheyAre: readonly ErrorCode[] = ['unauthenticated', 'permission_denied', 'invalid_argument'];

export function nxRoutes(deps: GatewayDeps): Route[] {
  const methodsFor = (hashAt: 0 | 1): Record<string, RouteMethod> => {
    const nameOf = (path: readonly string[]) => ({
      namespace: `nx/${hashAt === 0 ? '' : path[0]}`,
      key: path[hashAt]!,
    });
    return {
      GET: {
        need: 'read',
        handle: (exchange, ...path) =>
          toldAs(exchange, 'not_found', 404, () => readValue(deps, exchange, nameOf(path))),
      },
      PUT: {
        need: 'write',
        handle: (exchange, ...path) =>
          toldAs(exchange, 'permission_denied', 403, async () => {
            const reference = await readReference(deps.keyRecords, nameOf(path));
            const [stat] = reference ? await deps.blobs.stat([reference.blob.hash], { intent: 'hold' }) : [];
            if (stat !== undefined) throw new CairnError('already_exists', 'this result is stored already');
            await writeValue(deps, exchange, nameOf(path));
            return { status: 200, headers: {} };
          }),
      },
    };
  };
  return [
    { path: '/v1/cache/{hash}', methods: methodsFor(0) },
    { path: '/nx/{namespace}/v1/cache/{hash}', methods: methodsFor(1) },
  ];
}

/** Answers failures of this server with a status that Nx ignores; the log has them as they are. */
async function toldAs(
  exchange: Exchange,
  code: ErrorCode,
  status: number,
  answer: () => Promise<HttpResponse>,
): Promise<HttpResponse> {
  try {
    return await answer();
  } catch (error) {
    // Nx sends neither ranges nor conditions, and the server is not at fault when one fails.
    if (error instanceof Refusal) throw error;
    const actual = errorCode(error);
    if ([code, 'already_exists', 'canceled', ...toldAsTheyAre].includes(actual)) throw error;
    if (actual !== 'failed_precondition') exchange.fault = error;
    throw new Refusal(new CairnError(code, `the cache cannot serve this now: ${actual}`), {}, status);
  }
}
