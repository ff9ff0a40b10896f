// Creates a long-lived token, with no more permissions than its account and its creator have.
//
// The token is independent if the creator presented a certificate, or the password with this call or within the last
// `freshLoginSeconds`. Otherwise it is a child of the creator's login or token: it expires no later, and is revoked
// with it.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Credential, isSavedLogin } from './account-records.js';
import type { LongLivedToken } from './account-store.js';
import type { Accounts } from './accounts.js';
import { type Operation, operationsOf, type Principal } from './principal.js';

export interface TokenRequest {
  readonly name: string;
  readonly label: string;
  /** If empty, all operations that both the account and the creator have. */
  readonly operations: readonly Operation[];
  /** The lifetime. With 0, the token lasts until it or its parent is revoked or expires. */
  readonly seconds: number;
}

/**
 * Throws `permission_denied` for an operation that the account or the creator lacks, `invalid_argument` for an invalid
 * lifetime, and the errors of `AccountStore.createToken`.
 */
export async function mintToken(
  { accountStore, logins, signed }: Pick<Accounts, 'accountStore' | 'logins' | 'signed'>,
  clock: Pick<Clock, 'now'>,
  creator: Principal,
  { name, label, operations: requested, seconds }: TokenRequest,
): Promise<{ readonly text: string; readonly token: LongLivedToken }> {
  if (seconds < 0 || seconds > limits.lastingTokenSecondsMax) {
    throw new CairnError('invalid_argument', `invalid token lifetime: ${seconds} seconds`);
  }
  const account = await accountStore.get(name);
  if (account === undefined) throw new CairnError('not_found', `account ${JSON.stringify(name)} not found`);
  const grantable = operationsOf(account.roles).filter((operation) => creator.operations.has(operation));
  const operations = requested.length === 0 ? grantable : requested;
  for (const operation of operations) {
    if (grantable.includes(operation)) continue;
    throw new CairnError(
      'permission_denied',
      `cannot grant ${operation} to a token of ${name}: the account or the caller lacks that permission`,
    );
  }
  const wanted = seconds === 0 ? Number.POSITIVE_INFINITY : Math.floor(clock.now() / 1000) + seconds;
  const origin = await originOf({ accountStore, logins }, clock.now(), creator);
  const last = 'parent' in origin ? Math.min(wanted, Math.floor(origin.expiresAt / 1000)) : wanted;
  const expiresAt = last === Number.POSITIVE_INFINITY ? undefined : last;
  const token = await accountStore.createToken(name, {
    ...{ label, operations, expiresAt: expiresAt && expiresAt * 1000 },
    ...((requested.length > 0 || creator.isLimited) && { isLimited: true }),
    ...('parent' in origin ? { parent: origin.parent } : isSavedLogin({ label }) && origin),
  });
  return { text: await signed.sign({ kind: 'token', name, id: token.id, turn: 0, expiresAt }), token };
}

/** When the creator last presented the password, or else the token's parent and its expiry. Unix milliseconds. */
type Origin = { readonly passwordAt: number } | { readonly parent: Credential; readonly expiresAt: number };

async function originOf(
  { accountStore, logins }: Pick<Accounts, 'accountStore' | 'logins'>,
  now: number,
  { name, session, isLimited }: Principal,
): Promise<Origin> {
  if (session === undefined) return { passwordAt: now };
  const login = session.kind === 'login' ? await logins.get(name, session.id) : undefined;
  const token = session.kind === 'token' ? await accountStore.token(name, session.id) : undefined;
  const record = login ?? token;
  if (record === undefined) throw new CairnError('unauthenticated', 'the token was revoked or has expired');
  const passwordAt = isLimited ? undefined : (login?.createdAt ?? token?.passwordAt);
  if (passwordAt !== undefined && now - passwordAt <= limits.freshLoginSeconds * 1000) return { passwordAt };
  return { parent: { name, ...session }, expiresAt: record.expiresAt ?? Number.POSITIVE_INFINITY };
}
