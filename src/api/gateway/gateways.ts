// Which gateways there are over HTTP. That of `bazel` is an RPC service: see `remote-execution/remote-execution.ts`.

import type { Route } from '../http/router.js';
import type { GatewayDeps, GatewayName } from './gateway-deps.js';
import { gitLfsRoutes } from './git-lfs/git-lfs.js';
import { httpCacheRoutes } from './http-cache/http-cache.js';
import { nxRoutes } from './nx/nx.js';
import { turborepoRoutes } from './turborepo/turborepo.js';

const routesOf: Readonly<Record<GatewayName, (deps: GatewayDeps) => Route[]>> = {
  bazel: () => [],
  http: httpCacheRoutes,
  turbo: turborepoRoutes,
  nx: nxRoutes,
  lfs: gitLfsRoutes,
};

export function gatewayRoutes(names: readonly GatewayName[], deps: GatewayDeps): Route[] {
  return names.flatMap((name) => routesOf[name](deps));
}
