// Creates a long-lived token, with no more permissions than its account and its creator have.
//
// The token is independent if the creator presented a certificate, or the password with this call or within the last
// `freshLoginSeconds`. Otherwise it is a child of the creator's login or token: it expires no later, and is revoked
// with it.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { type Credential, isSavedLogin, isShortToken } from './account-records.js';
import type { LongLivedToken } from './account-store.js';
import type { Accounts } from './accounts.js';
import {
  allows,
  allowsAnywhere,
  checkedGrants,
  commonGrants,
  type DataOperation,
  dataOperations,
  type Grant,
  grantOperations,
  mergeGrants,
  ownRights,
  type Rights,
  widened,
} from './grants.js';
import { type Operation, operations, operationsOf, type Principal } from './principal.js';

/** How long after entering the password a login may create tokens that outlive it. */
export const freshLoginSeconds = 3600;
/** Longest lifetime of a long-lived token that has an expiry: a hundred years. */
const lastingTokenSecondsMax = 100 * 365 * 24 * 3600;
/** Longest lifetime of a short token: a scoped one of which an application has one for each visitor. */
const shortTokenSecondsMax = 24 * 3600;

export interface TokenRequest {
  /** Makes the token scoped. A grant without operations gets those that the account and the creator have. */
  readonly grants?: readonly Grant[] | undefined;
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
  { name, label, operations: requested, grants: scope, seconds }: TokenRequest,
): Promise<{ readonly text: string; readonly token: LongLivedToken }> {
  if (seconds < 0 || seconds > lastingTokenSecondsMax) {
    throw new CairnError('invalid_argument', `invalid token lifetime: ${seconds} seconds`);
  }
  const account = await accountStore.get(name);
  if (account === undefined) throw new CairnError('not_found', `account ${JSON.stringify(name)} not found`);
  const ofAccount = { operations: new Set(operationsOf(account.roles)), grants: account.grants };
  const rights = tokenRights(name, ofAccount, creator, { operations: requested, grants: scope });
  const isLimited = requested.length > 0 || scope !== undefined || creator.isLimited === true;
  // So that a saved login gets the grants that its account is given later.
  const grants = !isLimited && (await getsLaterGrants(accountStore, creator, name)) ? 'account' : rights.grants;
  const wanted = seconds === 0 ? Number.POSITIVE_INFINITY : Math.floor(clock.now() / 1000) + seconds;
  const origin = await originOf({ accountStore, logins }, clock.now(), creator);
  const last = 'parent' in origin ? Math.min(wanted, Math.floor(origin.expiresAt / 1000)) : wanted;
  const expiresAt = last === Number.POSITIVE_INFINITY ? undefined : last;
  // One visitor must not be able to use up the short tokens of all others.
  const isByVisitor = creator.session !== undefined && isShortToken(creator.session);
  const endsWithPassword = !('parent' in origin) && isSavedLogin({ label });
  const token = await accountStore.createToken(name, {
    isShort: scope !== undefined && seconds > 0 && seconds <= shortTokenSecondsMax && !isByVisitor && !endsWithPassword,
    label,
    operations: rights.operations,
    expiresAt: expiresAt && expiresAt * 1000,
    ...(grants.length > 0 && { grants }),
    ...(isLimited && { isLimited }),
    ...('parent' in origin ? { parent: origin.parent } : endsWithPassword && origin),
  });
  const kind = rights.operations.length === 0 ? 'scoped' : 'token';
  return { text: await signed.sign({ kind, name, id: token.id, turn: 0, expiresAt }), token };
}

/** Whether the creator will have every right that a later grant could give the account. */
async function getsLaterGrants(store: Accounts['accountStore'], creator: Principal, name: string): Promise<boolean> {
  if (dataOperations.every((each) => creator.operations.has(each))) return true;
  if (name !== creator.name) return false;
  return creator.session?.kind !== 'token' || (await store.token(name, creator.session.id))?.grants === 'account';
}

/** What a new token gets of the rights that both its account and its creator have. Throws if the request exceeds them. */
export function tokenRights(
  name: string,
  account: Rights,
  creator: Rights,
  { operations: requested, grants: scope }: Pick<TokenRequest, 'operations' | 'grants'>,
): { readonly operations: Operation[]; readonly grants: Grant[] } {
  const both = {
    operations: new Set(operations.filter((each) => account.operations.has(each) && creator.operations.has(each))),
    grants: commonGrants(ownRights(account), ownRights(creator)),
  };
  const refusal = (what: string) =>
    new CairnError(
      'permission_denied',
      `cannot grant ${what} to a token of ${name}: the account or the caller lacks that permission`,
    );
  if (scope === undefined) {
    const isWanted = (operation: Operation) => requested.length === 0 || requested.includes(operation);
    const lacking = requested.find((each) => !allowsAnywhere(both, each as DataOperation));
    if (lacking !== undefined) throw refusal(lacking);
    const grants = both.grants.map((grant) => ({
      ...grant,
      operations: grant.operations.filter((each) => isWanted(widened(each))),
    }));
    return { operations: [...both.operations].filter(isWanted), grants: mergeGrants(grants) };
  }
  if (scope.length === 0) throw new CairnError('invalid_argument', 'a scoped token must have at least one grant');
  const grants = checkedGrants(scope).map(({ namespace, operations: wanted }) => {
    const allowed = grantOperations.filter((each) => allows(both, each, namespace));
    const lacking = allowed.length === 0 ? (wanted[0] ?? 'anything') : wanted.find((each) => !allowed.includes(each));
    if (lacking !== undefined) throw refusal(`${lacking} in ${JSON.stringify(namespace)}`);
    // `write` includes `cache`, so naming both would only lengthen what users are shown.
    const all = allowed.filter((each) => each !== 'cache' || !allowed.includes('write'));
    return { namespace, operations: wanted.length === 0 ? all : wanted };
  });
  return { operations: [], grants: mergeGrants(grants) };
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
  if (passwordAt !== undefined && now - passwordAt <= freshLoginSeconds * 1000) return { passwordAt };
  return { parent: { name, ...session }, expiresAt: record.expiresAt ?? Number.POSITIVE_INFINITY };
}
