// Decides which requests a tier serves. It serves blobs and cache keys, and refuses by name whatever needs the
// upstream's metadata. While the upstream is away, it refuses every request that would change or lease something,
// before the request's body is read. A caller whose credentials it cannot check then sees an empty, read-only cache: that
// reveals nothing, and lets its build continue.

import type { Authorizer } from '../../api/auth/authorizer.js';
import { anonymousPrincipal, operationOf, type Permission, type Principal } from '../../api/auth/principal.js';
import { nxPath } from '../../api/gateway/nx/nx.js';
import type { Exchange } from '../../api/http/exchange.js';
import { type HttpResponse, jsonResponse, Refusal } from '../../api/http/response.js';
import type { Route, RouteMethod } from '../../api/http/router.js';
import { permissionOfMethod, rulesOf } from '../../api/rpc/call/method-rules.js';
import type { Admission } from '../../api/rpc/call/rpc-deps.js';
import { isHashText } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { progressOption } from '../../base/network/progress-option.js';
import type { Upstream } from '../../tier/upstream.js';
import { UnknownCaller } from './upstream-callers.js';

const bazelMethods = /^(build\.bazel|google\.bytestream)\./;

const refusedPaths: readonly (readonly [path: RegExp, feature: string])[] = [
  [/^\/lfs\//, 'git-lfs'],
  [/^\/streams\//, 'live streams'],
  [/^\/files\//, 'files'],
  [/^\/links\//, 'links'],
  [/^\/api\/v1\/(?!openapi|health$|tasks$|cluster\/status$|raft\/status$)|^\/save$/, 'files or cluster operations'],
];

function notServed(feature: string): CairnError {
  return new CairnError('unimplemented', `this server is a tier, and does not serve ${feature}: use its upstream`);
}

const isChange = (need: Permission) => ['write', 'delete'].includes(operationOf(need));

const resultPath = /^(?!\/trees\/).*\/ac\/[0-9a-f]{64}$/;
/** A blob below `cas/` is no key, and is never reported absent without proof. */
const isKeyPath = (path: string) =>
  nxPath.test(path) || resultPath.test(path) || /^\/(v8\/artifacts|cache(?!.*\/cas\/[0-9a-f]{64}$))\//.test(path);

/** Lets an unknown caller read only Bazel's capabilities, which then say that it may not write. */
function admitUnknown(method: string, error: unknown): Principal {
  if (!(error instanceof UnknownCaller) || !bazelMethods.test(method)) throw error;
  if (method.endsWith('/GetCapabilities')) return anonymousPrincipal;
  if (method.endsWith('/GetActionResult')) throw new CairnError('not_found', error.message);
  const isUpload = isChange(permissionOfMethod(method)) || method.endsWith('/FindMissingBlobs');
  throw isUpload ? new CairnError('failed_precondition', error.message) : error;
}

/** After any other status, Nx fails the build. */
function writeRefusal(exchange: Exchange, failure: CairnError): Error {
  if (nxPath.test(exchange.path)) return new Refusal(new CairnError('permission_denied', failure.message), {}, 403);
  return failure;
}

export class TierGuard {
  constructor(private readonly upstream: Pick<Upstream, 'writeFailure' | 'watch'>) {}

  rpc(admit: Admission): Admission {
    return (method, ...rest) => {
      const rules = rulesOf(method);
      if (rules?.tier === undefined) throw notServed(method);
      const checked = admit(method, ...rest);
      const admitted =
        checked instanceof Promise ? checked.catch((error: unknown) => admitUnknown(method, error)) : checked;
      const failure = this.upstream.writeFailure;
      if (failure === undefined || !(isChange(rules.need) || rules.tier === 'leases')) return admitted;
      // Bazel would retry UNAVAILABLE for seconds. After a permanent error it warns and continues.
      const refusal = bazelMethods.test(method) ? new CairnError('failed_precondition', failure.message) : failure;
      return Promise.resolve(admitted).then(() => Promise.reject(refusal));
    };
  }

  route(route: Route): Route {
    const methods = Object.entries(route.methods).map(([name, method]) => [name, this.#method(route.path, method)]);
    return { ...route, methods: Object.fromEntries(methods) };
  }

  respondToRefused(exchange: Exchange, error: unknown): HttpResponse {
    const { method, path } = exchange;
    if (!(error instanceof UnknownCaller) || !isKeyPath(path)) throw error;
    if (path === '/v8/artifacts/status') return jsonResponse(200, { status: 'enabled' });
    if (['GET', 'HEAD', 'PROPFIND'].includes(method)) throw new CairnError('not_found', error.message);
    throw writeRefusal(exchange, error);
  }

  /** LMOF transfers only files. */
  lmof(authorizer: Authorizer): Authorizer {
    return {
      ...authorizer,
      admit(caller, need) {
        if (need !== 'public') throw notServed('files');
        return authorizer.admit(caller, need);
      },
    };
  }

  #method(path: string, method: RouteMethod): RouteMethod {
    const feature = refusedPaths.find(([pattern]) => pattern.test(path))?.[1];
    if (feature !== undefined)
      return { need: 'public', isConditional: true, handle: () => Promise.reject(notServed(feature)) };
    if (path.startsWith('/trees/')) {
      return {
        ...method,
        openRange: async (request, tree, ...rest) =>
          isHashText(tree) ? method.openRange?.(request, tree, ...rest) : undefined,
        handle: (exchange, tree, ...rest) =>
          isHashText(tree) ? method.handle(exchange, tree, ...rest) : Promise.reject(notServed('named trees')),
      };
    }
    if (!isChange(method.need)) return method;
    return {
      ...method,
      handle: async (exchange, ...parts) => {
        this.#refuseWhileAway(exchange);
        exchange.isPaced = true;
        const stopReports = this.#reportProgress(exchange);
        try {
          const response = await method.handle(exchange, ...parts);
          // If the outage began meanwhile, the handler may have taken a local copy for the upstream's.
          this.#refuseWhileAway(exchange);
          return response;
        } finally {
          stopReports?.();
        }
      },
    };
  }

  /** Socket buffers take megabytes of a body at once, and their client then sees nothing until the upstream has responded. */
  #reportProgress(exchange: Exchange): (() => void) | undefined {
    const { response } = exchange;
    if ('http2' in response || !exchange.header('connection')?.includes(progressOption)) return undefined;
    return this.upstream.watch(() => {
      if (!response.headersSent && !response.destroyed) response.writeProcessing();
    });
  }

  #refuseWhileAway(exchange: Exchange): void {
    const failure = this.upstream.writeFailure;
    if (failure !== undefined) throw writeRefusal(exchange, failure);
  }
}
