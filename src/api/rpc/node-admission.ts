// Admits calls of the cluster's other nodes, by their tokens alone. What nodes may do is what the role `node` may.

import { needOfMethod } from '../auth/method-permissions.js';
import { type NodeGate, nodeTokenHeader } from '../auth/node-tokens.js';
import { authorize, type Principal } from '../auth/principal.js';
import type { Admission } from './call/rpc-deps.js';

/** `unauthenticated` for every caller that is no node. */
export function nodeAdmission(gate: Pick<NodeGate, 'admit'>): Admission {
  return (method, header) => {
    const admitted = (principal: Principal) => {
      authorize(principal, needOfMethod(method));
      return principal;
    };
    const principal = gate.admit(header.get(nodeTokenHeader));
    return principal instanceof Promise ? principal.then(admitted) : admitted(principal);
  };
}
