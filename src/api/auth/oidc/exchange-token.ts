// Exchanges an OIDC token, which may last only minutes, for one that lasts a build. The new token carries its grants and
// has no record, because a busy CI would otherwise write one for each job.

import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { tokenId } from '../../audit/token-id.js';
import type { LongLivedToken } from '../account-store.js';
import type { Accounts } from '../accounts.js';
import { type TokenRequest, tokenRights } from '../mint-token.js';
import type { Principal } from '../principal.js';

/** A token created with an OIDC token must also fit into `credentialCharactersMax` as a Basic password. */
const exchangedTokenCharactersMax = 6000;

/** Like `mintToken`, for an OIDC caller. An exchanged token cannot create one that outlasts it. */
export async function exchangeToken(
  { issuers, signed }: Pick<Accounts, 'issuers' | 'signed'>,
  clock: Pick<Clock, 'now'>,
  caller: Principal,
  request: TokenRequest,
): Promise<{ readonly text: string; readonly token: LongLivedToken }> {
  const creator = issuers.confirm(caller);
  const { name, issuerStamp, isLimited, job, run } = creator;
  const { tokenSeconds } = issuers.withStamp(issuerStamp!)!;
  if (request.seconds < 0 || request.seconds > tokenSeconds) {
    throw new CairnError('invalid_argument', `the token-lifetime of this issuer is ${tokenSeconds} seconds`);
  }
  const { grants } = tokenRights(name, creator, creator, request);
  const createdAt = clock.now();
  const wanted = createdAt + 1000 * (request.seconds || tokenSeconds);
  const expiresAt = Math.floor((isLimited ? Math.min(wanted, creator.expiresAt!) : wanted) / 1000);
  const origin = { run, job: job && { exchangedAt: createdAt, ...job } };
  const text = await signed.sign({
    kind: 'exchanged',
    name,
    id: issuerStamp!,
    turn: 0,
    expiresAt,
    data: grants,
    origin,
  });
  if (text.length > exchangedTokenCharactersMax) {
    throw new CairnError('too_large', 'the token would be too long: limit it to some namespaces');
  }
  return {
    text,
    token: { id: tokenId(text), label: request.label, operations: [], grants, createdAt, expiresAt: 1000 * expiresAt },
  };
}
