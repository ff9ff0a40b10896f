// Verifies an account's password. An unknown name takes as long as a wrong password and gets the same error, which
// prevents account enumeration. Both count against the rate limits of the name and the address.

import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { RecordAudit } from '../audit/audit-entry.js';
import type { Account, AccountStore } from './account-store.js';
import type { FailedLogins } from './failed-logins.js';
import type { PasswordHasher } from './password-hasher.js';

export interface PasswordCheckDeps {
  readonly accountStore: Pick<AccountStore, 'get'>;
  readonly hasher: PasswordHasher;
  readonly failures: FailedLogins;
  readonly audit?: RecordAudit | undefined;
}

export type CheckPassword = (name: string, password: string, address: string) => Promise<Account>;

/** The check throws `unauthenticated` for a wrong password, and `overloaded` after too many failures. */
export function passwordCheck({ accountStore, hasher, failures, audit }: PasswordCheckDeps): CheckPassword {
  return async (name, password, address) => {
    // An unknown name is not recorded, because it may be a password in the wrong field.
    const record = (outcome: string, known?: Account) =>
      audit?.({
        event: 'login',
        account: known?.name,
        credential: 'password',
        address,
        method: 'password',
        outcome,
        details: {},
      });
    const report = await failures.attempt(name, address).catch((error: unknown) => {
      record(errorCode(error));
      throw error;
    });
    const sane = password.length <= limits.passwordCharactersMax;
    let account: Account | undefined;
    let good: boolean;
    try {
      account = await accountStore.get(name);
      good = await hasher.verify(sane ? password : '', account?.passwordHash);
    } catch (error) {
      report('undecided');
      throw error;
    }
    if (!good || !sane || account === undefined) {
      report('failed');
      record('unauthenticated', account);
      throw new CairnError('unauthenticated', 'wrong name or password');
    }
    report('succeeded');
    record('ok', account);
    return account;
  };
}

/** Throws `invalid_argument` if the password is too short, or too long to hash cheaply. */
export function refuseWeak(password: string): void {
  if (password.length >= limits.passwordCharactersMin && password.length <= limits.passwordCharactersMax) return;
  const bounds = `${limits.passwordCharactersMin} to ${limits.passwordCharactersMax}`;
  throw new CairnError('invalid_argument', `a password must have ${bounds} characters`);
}
