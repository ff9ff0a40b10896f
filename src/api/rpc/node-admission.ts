// Admits calls of the cluster's other nodes, by their tokens alone. What nodes may do is what the role `node` may.

import { permissionOfMethod } from '../auth/method-permissions.js';
import { type NodeAuthorizer, nodeTokenHeader } from '../auth/node-tokens.js';
import { authorize, type Principal } from '../auth/principal.js';
import type { Admission } from './call/rpc-deps.js';

/** `unauthenticated` for every caller that is no node. */
export function nodeAdmission(authorizer: Pick<NodeAuthorizer, 'admit'>): Admission {
  return (method, header) => {
    const admitted = (principal: Principal) => {
      authorize(principal, permissionOfMethod(method));
      return principal;
    };
    const principal = authorizer.admit(header.get(nodeTokenHeader));
    return principal instanceof Promise ? principal.then(admitted) : admitted(principal);
  };
}
