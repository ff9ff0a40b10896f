// Builds the error that a server has reported. The items of a batch carry no reason, so this file, and no other, derives
// it from their messages.

import { CairnError, type ErrorCode, type ErrorReason, type ErrorSubject, errorReasons } from '../../base/errors.js';

const reasonsByMessage: readonly (readonly [ErrorCode, RegExp, ErrorReason])[] = [
  ['already_exists', /its namespace is write-once$/, 'write_once'],
  ['unavailable', /^the upstream is away:/, 'upstream_away'],
  ['unavailable', /^(the upstream|this tier) /, 'upstream_failed'],
];

/** `named` is the reason that the server sent, if any. One that this release does not know is dropped. */
export function remoteError(code: ErrorCode, message: string, named?: unknown, subject?: ErrorSubject): CairnError {
  const reason = named
    ? errorReasons.find((known) => known === named)
    : reasonsByMessage.find(([itemCode, words]) => itemCode === code && words.test(message))?.[2];
  // The server has made the message public, so a tier or a node may pass it on.
  return new CairnError(code, message, { subject, reason, publicMessage: message });
}
