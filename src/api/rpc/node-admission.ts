// Admits calls from other nodes by their node token. They have the permissions of the `node` role.

import { type NodeAuthorizer, nodeTokenHeader } from '../auth/node-tokens.js';
import { authorize, type Principal } from '../auth/principal.js';
import { permissionOfMethod } from './call/method-rules.js';
import type { Admission } from './call/rpc-deps.js';

/** Throws `unauthenticated` for any other caller. */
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
