// Makes a lasting token. It never allows more than its account may do, nor more than its maker may do.
//
// A maker that has proved the password, with this call or with a login of the last `freshLoginSeconds`, creates an independent token.
// So does a certificate. Any other token is a child of the login or token that created it: it expires no later, and ends with it.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Credential, isSavedLogin } from './account-records.js';
import type { LastingToken } from './account-store.js';
import type { Accounts } from './accounts.js';
import { type Operation, operationsOf, type Principal } from './principal.js';

export interface TokenWish {
  /** The account it is for. */
  readonly name: string;
  readonly label: string;
  /** Empty: all that the account and the maker may do. */
  readonly operations: readonly Operation[];
  /** 0: until it is revoked, or until its parent ends. */
  readonly seconds: number;
}

/**
 * `permission_denied` for an operation that the account or the maker may not do, `invalid_argument` for an impossible time;
 * otherwise fails as `AccountBook.createToken` does.
 */
export async function mintToken(
  { book, logins, signed }: Pick<Accounts, 'book' | 'logins' | 'signed'>,
  clock: Pick<Clock, 'now'>,
  maker: Principal,
  { name, label, operations: asked, seconds }: TokenWish,
): Promise<{ readonly text: string; readonly token: LastingToken }> {
  if (seconds < 0 || seconds > limits.lastingTokenSecondsMax) {
    throw new CairnError('invalid_argument', `a token cannot last ${seconds} seconds`);
  }
  const account = await book.get(name);
  if (account === undefined) throw new CairnError('not_found', `there is no account ${JSON.stringify(name)}`);
  const grantable = operationsOf(account.roles).filter((operation) => maker.operations.has(operation));
  const operations = asked.length === 0 ? grantable : asked;
  for (const operation of operations) {
    if (grantable.includes(operation)) continue;
    throw new CairnError('permission_denied', `this token of ${name} cannot be good for ${operation}`);
  }
  const wanted = seconds === 0 ? Number.POSITIVE_INFINITY : Math.floor(clock.now() / 1000) + seconds;
  const origin = await originOf({ book, logins }, clock.now(), maker);
  const last = 'parent' in origin ? Math.min(wanted, Math.floor(origin.expiresAt / 1000)) : wanted;
  const expiresAt = last === Number.POSITIVE_INFINITY ? undefined : last;
  const token = await book.createToken(name, {
    ...{ label, operations, expiresAt: expiresAt && expiresAt * 1000 },
    ...((asked.length > 0 || maker.isLimited) && { isLimited: true }),
    ...('parent' in origin ? { parent: origin.parent } : isSavedLogin({ label }) && origin),
  });
  return { text: await signed.sign({ kind: 'token', name, id: token.id, turn: 0, expiresAt }), token };
}

/** When the maker proved the password, or else the parent of the new token and its end. In milliseconds of Unix time. */
type Origin = { readonly passwordAt: number } | { readonly parent: Credential; readonly expiresAt: number };

async function originOf(
  { book, logins }: Pick<Accounts, 'book' | 'logins'>,
  now: number,
  { name, session, isLimited }: Principal,
): Promise<Origin> {
  if (session === undefined) return { passwordAt: now };
  const login = session.kind === 'login' ? await logins.get(name, session.id) : undefined;
  const token = session.kind === 'token' ? await book.token(name, session.id) : undefined;
  const record = login ?? token;
  if (record === undefined) throw new CairnError('unauthenticated', 'the token was revoked or has expired');
  const passwordAt = isLimited ? undefined : (login?.createdAt ?? token?.passwordAt);
  if (passwordAt !== undefined && now - passwordAt <= limits.freshLoginSeconds * 1000) return { passwordAt };
  return { parent: { name, ...session }, expiresAt: record.expiresAt ?? Number.POSITIVE_INFINITY };
}
