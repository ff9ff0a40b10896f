// The registry of gateways. Each contributes its HTTP routes, RPC services and fast-path methods.

import type { Gateway, GatewayName } from './gateway-deps.js';
import { gitLfsRoutes } from './git-lfs/git-lfs.js';
import { httpCacheRoutes } from './http-cache/http-cache.js';
import { nxRoutes } from './nx/nx.js';
import { remoteExecution } from './remote-execution/remote-execution.js';
import { turborepoRoutes } from './turborepo/turborepo.js';

const gateways: Readonly<Record<GatewayName, Gateway>> = {
  bazel: remoteExecution,
  http: { routes: httpCacheRoutes },
  turbo: { routes: turborepoRoutes },
  nx: { routes: nxRoutes },
  lfs: { routes: gitLfsRoutes },
};

/** Combines the enabled gateways into one. */
export function enabledGateways(names: readonly GatewayName[]): Required<Gateway> {
  const enabled = [...new Set(names)].map((name) => gateways[name]);
  return {
    routes: (deps) => enabled.flatMap((gateway) => gateway.routes?.(deps) ?? []),
    services: (deps, rpc) => enabled.flatMap((gateway) => gateway.services?.(deps, rpc) ?? []),
    fastPathMethods: (deps, rpc) => enabled.flatMap((gateway) => gateway.fastPathMethods?.(deps, rpc) ?? []),
  };
}
