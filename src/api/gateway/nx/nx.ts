// The `nx` gateway: Nx's self-hosted cache. Nx fails the build on any unexpected status, so server failures are
// reported as statuses that it ignores: a miss, or a refusal to store.
//
// | request | effect |
// |---|---|
// | GET `/v1/cache/HASH` | 200 with the task's output, or 404 |
// | PUT `/v1/cache/HASH` | 200 if stored, 409 if it already exists, 403 if it cannot be stored |
// | the same below `/nx/NAMESPACE` | separates the caches of several workspaces |

import type { Eventual } from '../../../base/async/eventual.js';
import { CairnError, type ErrorCode, errorCode } from '../../../base/errors.js';
import { lacksToken } from '../../auth/credentials.js';
import { publicMessage } from '../../common/error-map.js';
import type { Exchange } from '../../http/exchange.js';
import { type DescribeError, describeErrorAsJson, type HttpResponse, Refusal } from '../../http/response.js';
import type { Route, RouteMethod } from '../../http/router.js';
import type { GatewayRouteDeps } from '../gateway-deps.js';
import { readValue, writeValue } from '../keyed-values.js';

/** Configuration errors of the client. These are reported unchanged, and may fail the build. */
const reportedUnchanged: readonly ErrorCode[] = ['unauthenticated', 'permission_denied', 'invalid_argument'];

/** Not the server's fault. An upload fails with `not_found` if a client deletes its blob before the key is written. */
const unlogged: readonly ErrorCode[] = ['failed_precondition', 'not_found', 'no_space', 'too_large'];

export function nxRoutes(deps: GatewayRouteDeps): Route[] {
  const methodsFor = (hashAt: 0 | 1): Record<string, RouteMethod> => {
    const nameOf = (path: readonly string[]) => ({
      namespace: `nx/${hashAt === 0 ? '' : path[0]}`,
      key: path[hashAt]!,
    });
    return {
      GET: {
        need: 'read:name',
        handle: (exchange, ...path) =>
          reportedAs(exchange, 'not_found', 404, () => readValue(deps, exchange, nameOf(path))),
      },
      PUT: {
        need: 'write:name',
        handle: (exchange, ...path) =>
          reportedAs(exchange, 'permission_denied', 403, async () => {
            await writeValue(deps, exchange, nameOf(path), { mustBeNew: true });
            return { status: 200, headers: {} };
          }),
      },
    };
  };
  return [
    { path: '/v1/cache/{hash}', methods: methodsFor(0), describeError },
    { path: '/nx/{namespace...}/v1/cache/{hash}', methods: methodsFor(1), describeError },
  ];
}

export const nxPath = /^(\/nx\/.*)?\/v1\/cache\//;

/** Nx cannot be told to skip its uploads, and a 401 would fail the build of a job that has no token on purpose. */
export function refuseTokenlessUpload(exchange: Exchange, error: unknown): undefined {
  const isUpload = errorCode(error) === 'unauthenticated' && exchange.method === 'PUT' && nxPath.test(exchange.path);
  if (isUpload && lacksToken(exchange.header('authorization') ?? ''))
    throw new CairnError('permission_denied', 'a caller without a token cannot upload');
}

/** Nx shows the message of a 401 or 403 only if its type is exactly `text/plain`. */
const describeError: DescribeError = (code, message) =>
  code === 'unauthenticated' || code === 'permission_denied'
    ? { headers: { 'content-type': 'text/plain' }, body: Buffer.from(message) }
    : describeErrorAsJson(code, message);

/** Reports server failures with a status that Nx ignores, and logs the original error. */
async function reportedAs(
  exchange: Exchange,
  code: ErrorCode,
  status: number,
  respond: () => Eventual<HttpResponse>,
): Promise<HttpResponse> {
  try {
    return await respond();
  } catch (error) {
    // A failed range or condition is not the server's fault, and Nx sends neither.
    if (error instanceof Refusal) throw error;
    const actual = errorCode(error);
    if ([code, 'already_exists', 'canceled', ...reportedUnchanged].includes(actual)) throw error;
    if (!unlogged.includes(actual)) exchange.fault = error;
    const isOverLimit = actual === 'no_space' || actual === 'too_large';
    const message = isOverLimit ? publicMessage(error) : `the cache is temporarily unavailable: ${actual}`;
    throw new Refusal(new CairnError(code, message), {}, status);
  }
}
