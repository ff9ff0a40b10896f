// The permission of every RPC, route and LMOF message of a running server.

import { vi } from 'vitest';
import type { Permission } from '../../../src/api/auth/principal.js';
import { Router } from '../../../src/api/http/router.js';
import { lmofPermissions } from '../../../src/api/lmof/lmof-session.js';
import { permissionOfMethod } from '../../../src/api/rpc/call/method-rules.js';
import { services } from '../../fuzz/services.js';
import type { TeamCaller } from './teams.js';

/** The permission of each route of the server, by method and path. */
export const routeRules = new Map<string, Permission>();

/** Reads the routes from the router that gets a request. A mocked module would not do: test files share their modules. */
export async function readRouteRules(caller: TeamCaller): Promise<void> {
  const find = vi.spyOn(Router.prototype, 'find');
  try {
    await caller.status('GET /metrics');
    for (const { route } of (find.mock.contexts[0] as Router).routes) {
      for (const [method, { need }] of Object.entries(route.methods)) routeRules.set(`${method} ${route.path}`, need);
    }
  } finally {
    find.mockRestore();
  }
}

export const methods = services.flatMap((service) => service.methods);
export const ruleOf = ({ parent, name }: (typeof methods)[number]) => `${parent.typeName}/${name}`;
export const rulesThat = (has: (permission: Permission) => boolean) =>
  [
    ...routeRules,
    ...methods.map((method) => [ruleOf(method), permissionOfMethod(ruleOf(method))] as const),
    ...Object.entries(lmofPermissions).map(([action, permission]) => [`LMOF ${action}`, permission] as const),
  ].flatMap(([rule, permission]) => (has(permission) ? rule : []));
