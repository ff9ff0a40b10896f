// Opens the accounts, shares their state with the workers, and keeps the store's mark that it has some.

import { type Accounts, openAccounts } from '../../api/auth/accounts.js';
import { passwordCost } from '../../api/auth/password-hasher.js';
import { limits } from '../../base/limits.js';
import { type AccountsMark, areAccountsLost } from '../../store/trust/accounts-mark.js';
import { accountsLost } from '../backend/open-stores.js';
import type { Runtime } from '../config/runtime.js';
import type { Foundation } from './foundation.js';

type AccountsDeps = Runtime & Pick<Foundation, 'config' | 'kv' | 'numbers' | 'namespaces' | 'audit' | 'closers'>;

/** Throws `failed_precondition` if the store has lost its accounts. */
export async function composeAccounts(deps: AccountsDeps, mark: AccountsMark): Promise<Accounts> {
  const { config, kv, clock, random, logger, audit, numbers, namespaces, closers } = deps;
  const areRequired = config.requireAccounts || config.issuers.length > 0;
  const closeWorkers = () => Atomics.store(numbers.needsCredentials, 0, 1);
  let isClosed = false;
  const setMark = async (): Promise<void> => {
    try {
      if (!isClosed) await mark.set();
    } catch (err) {
      if (!isClosed) logger.warn({ err }, 'recording that the store has accounts failed; retrying');
      clock.after(limits.accountsMarkRetryMilliseconds, () => void setMark());
    }
  };
  const accounts = await openAccounts({
    kv,
    clock,
    random,
    logger,
    passwordCost,
    audit,
    areRequired,
    issuers: config.issuers,
    namespaces: () => namespaces.catalog.all,
    onExist() {
      closeWorkers();
      void setMark();
    },
    onInvalidate: () => Atomics.add(numbers.credentialGeneration, 0, 1),
    onKeysRead: () => Atomics.add(numbers.keyGeneration, 0, 1),
  });
  closers.add(() => {
    isClosed = true;
    return accounts.close();
  });
  namespaces.onChange(() => accounts.authenticator.forgetAll());
  // Another server may create the first account, and set the mark, at any time.
  const areLost = (await areAccountsLost(mark, kv, accounts.exist())) && (await accounts.accountStore.isEmpty());
  if (areLost && !config.requireAccounts) throw accountsLost(config);
  if (areRequired) closeWorkers();
  if (accounts.awaitsFirst()) logger.warn('there is no account yet: the server serves only the creation of the first');
  return accounts;
}
