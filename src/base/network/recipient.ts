// Each call between nodes names its recipient. An address can lead to another node, for example through a load balancer,
// and that node's response must not count as the recipient's.

import { CairnError } from '../errors.js';

/** Carries `encodeRecipient` of a node id. */
export const recipientHeader = 'x-cairn-recipient';

/** A node that registers through the API may have any characters in its id. */
export function encodeRecipient(nodeId: string): string {
  return encodeURIComponent(nodeId);
}

/** The code makes the caller treat the recipient as unreachable. */
export function wrongNode(recipient: string, responder: string): CairnError {
  return new CairnError('unavailable', `a call for node ${recipient} reached node ${responder}`, {
    reason: 'wrong_node',
  });
}
