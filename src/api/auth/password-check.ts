// Checks whether a password is an account's. Unknown names take as long and get the same answer as wrong passwords, and both
// count against the name and the address that they came from.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Account, AccountBook } from './account-store.js';
import type { FailedLogins } from './failed-logins.js';
import type { PasswordHasher } from './password-hasher.js';

export interface PasswordCheckDeps {
  readonly book: Pick<AccountBook, 'get'>;
  readonly hasher: PasswordHasher;
  readonly failures: FailedLogins;
}

export type CheckPassword = (name: string, password: string, address: string) => Promise<Account>;

/** Answers the account; `unauthenticated` when the password is not the account's, `overloaded` after too many failures. */
export function passwordCheck({ book, hasher, failures }: PasswordCheckDeps): CheckPassword {
  return async (name, password, address) => {
    const report = await failures.attempt(name, address);
    const sane = password.length <= limits.passwordCharactersMax;
    let account: Account | undefined;
    let good: boolean;
    try {
      account = await book.get(name);
      good = await hasher.verify(sane ? password : '', account?.passwordHash);
    } catch (error) {
      report('undecided');
      throw error;
    }
    if (!good || !sane || account === undefined) {
      report('failed');
      throw new CairnError('unauthenticated', 'wrong name or password');
    }
    report('succeeded');
    return account;
  };
}

/** `invalid_argument` for a password that is too short, or so long that hashing it costs too much. */
export function refuseWeak(password: string): void {
  if (password.length >= limits.passwordCharactersMin && password.length <= limits.passwordCharactersMax) return;
  const bounds = `${limits.passwordCharactersMin} to ${limits.passwordCharactersMax}`;
  throw new CairnError('invalid_argument', `a password has ${bounds} characters`);
}
