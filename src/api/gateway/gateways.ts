// The registry of gateways. Each contributes its HTTP routes, RPC services and fast-path methods.

import type { Gateway, GatewayName } from './gateway-deps.js';
import { gitLfsRoutes } from './git-lfs/git-lfs.js';
import { bazelRoutes } from './http-cache/bazel-routes.js';
import { httpCacheRoutes } from './http-cache/http-cache.js';
import { nxRoutes } from './nx/nx.js';
import { remoteExecution } from './remote-execution/remote-execution.js';
import { turborepoRoutes } from './turborepo/turborepo.js';

const gateways: Readonly<Record<GatewayName, Gateway>> = {
  http: { routes: httpCacheRoutes },
  turbo: { routes: turborepoRoutes },
  nx: { routes: nxRoutes },
  lfs: { routes: gitLfsRoutes },
  // Last, because its routes match below any prefix.
  bazel: { ...remoteExecution, routes: bazelRoutes },
};

/** Combines the enabled gateways into one. */
export function enabledGateways(names: readonly GatewayName[]): Required<Gateway> {
  const enabled = Object.entries(gateways).flatMap(([name, gateway]) =>
    names.includes(name as GatewayName) ? [gateway] : [],
  );
  return {
    routes: (deps) => enabled.flatMap((gateway) => gateway.routes?.(deps) ?? []),
    services: (deps, rpc) => enabled.flatMap((gateway) => gateway.services?.(deps, rpc) ?? []),
    fastPathMethods: (deps, rpc) => enabled.flatMap((gateway) => gateway.fastPathMethods?.(deps, rpc) ?? []),
  };
}
