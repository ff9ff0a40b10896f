// Verifies an account's password. An unknown name takes as long as a wrong password and gets the same error, which
// prevents account enumeration. Both count against the rate limits of the name and the address.
//
// A build tool repeats an outdated password for every lookup. So a wrong guess is remembered under a keyed hash, and is
// neither hashed nor charged again. It still needs a token in the buckets, or a caller that is locked out could search
// for the wrong passwords of others without a limit.

import { createHmac } from 'node:crypto';
import { CairnError, errorCode } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { Random } from '../../base/random.js';
import type { RecordAudit } from '../audit/audit-entry.js';
import type { Account, AccountStore } from './account-store.js';
import type { Caller } from './credentials.js';
import type { FailedLogins } from './failed-logins.js';
import type { PasswordHasher } from './password-hasher.js';

export interface PasswordCheckDeps {
  readonly accountStore: Pick<AccountStore, 'get'>;
  readonly hasher: PasswordHasher;
  readonly failures: FailedLogins;
  readonly random: Random;
  readonly audit?: RecordAudit | undefined;
}

export type CheckPassword = (name: string, password: string, address: string, via?: Caller['via']) => Promise<Account>;

/** The check throws `unauthenticated` for a wrong password, and `overloaded` after too many failures. */
export function passwordCheck({ accountStore, hasher, failures, random, audit }: PasswordCheckDeps): CheckPassword {
  const secret = random.bytes(32);
  const wrongGuesses = boundedMap<string, true>(accessLimits.failedLoginsRememberedCountMax);
  return async (name, password, address, via) => {
    // An unknown name is not recorded, because it may be a password in the wrong field.
    const record = (outcome: string, known?: Account) =>
      audit?.({
        event: 'login',
        account: known?.name,
        credential: 'password',
        address,
        method: 'password',
        outcome,
        details: { ...via },
      });
    const report = await failures.attempt(name, address).catch((error: unknown) => {
      record(errorCode(error));
      throw error;
    });
    const sane = password.length <= protocolLimits.passwordCharactersMax;
    let account: Account | undefined;
    let guess: string;
    let good: boolean;
    try {
      account = await accountStore.get(name);
      // With the stored hash in it, a guess is new again after the password has changed, on any server.
      const guessed = JSON.stringify([name, password, account?.passwordHash]);
      guess = createHmac('sha256', secret).update(guessed).digest('base64');
      good = !wrongGuesses.has(guess) && (await hasher.verify(sane ? password : '', account?.passwordHash));
    } catch (error) {
      report('undecided');
      throw error;
    }
    if (!good || !sane || account === undefined) {
      report(wrongGuesses.has(guess) ? 'repeated' : 'failed', account?.name);
      wrongGuesses.set(guess, true);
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
  if (
    password.length >= protocolLimits.passwordCharactersMin &&
    password.length <= protocolLimits.passwordCharactersMax
  )
    return;
  const bounds = `${protocolLimits.passwordCharactersMin} to ${protocolLimits.passwordCharactersMax}`;
  throw new CairnError('invalid_argument', `a password must have ${bounds} characters`);
}
