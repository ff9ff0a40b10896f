// The ID of a JSON Web Token that has no record: an OIDC token, an exchanged token or a link. It is no secret.

import { hash } from 'node:crypto';

/** Leaves out the signature, which a holder could encode in another way to get another ID. */
export function tokenId(token: string): string {
  return hash('sha256', token.slice(0, token.lastIndexOf('.'))).slice(0, 16);
}
