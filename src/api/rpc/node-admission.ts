// Admits calls from other nodes by their node token, if they are for this node. They have the permissions of the `node` role.

import { encodeRecipient, recipientHeader, wrongNode } from '../../base/network/recipient.js';
import { type NodeAuthorizer, nodeTokenHeader } from '../auth/node-tokens.js';
import { authorize, type Principal } from '../auth/principal.js';
import { permissionOfMethod } from './call/method-rules.js';
import type { Admission } from './call/rpc-deps.js';

/** Throws `unauthenticated` for any other caller, and `unavailable` for a call that names another node as its recipient. */
export function nodeAdmission(authorizer: Pick<NodeAuthorizer, 'admit'>, nodeId: string): Admission {
  const self = encodeRecipient(nodeId);
  return (method, header) => {
    const admitted = (principal: Principal) => {
      const recipient = header.get(recipientHeader);
      if (recipient !== null && recipient !== self) throw wrongNode(recipient, self);
      authorize(principal, permissionOfMethod(method));
      return principal;
    };
    const principal = authorizer.admit(header.get(nodeTokenHeader));
    return principal instanceof Promise ? principal.then(admitted) : admitted(principal);
  };
}
