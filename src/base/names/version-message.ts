// The message of a tree's version. It is its writer's text, so whatever shows it must escape it.

import { CairnError } from '../errors.js';
import { protocolLimits } from '../limits/protocol.js';

export const unstoredMessageWarning = 'the message is not stored, because the tree is unchanged';

/** Throws `invalid_argument` for a message that a version cannot have. */
export function checkMessage(message = ''): void {
  if (!message.isWellFormed()) throw new CairnError('invalid_argument', 'the message is not valid Unicode');
  const [bytes, bytesMax] = [new TextEncoder().encode(message).length, protocolLimits.treeMessageBytesMax];
  if (bytes > bytesMax)
    throw new CairnError('invalid_argument', `the message must be at most ${bytesMax} bytes, got ${bytes}`);
}
