// Opens the accounts, shares their state with the workers, and keeps the store's mark that it has some.

import { type Accounts, openAccounts } from '../../api/auth/accounts.js';
import { passwordCost } from '../../api/auth/password-hasher.js';
import { type AccountsMark, areAccountsLost } from '../../store/trust/accounts-mark.js';
import { accountsLost } from '../backend/open-stores.js';
import { engineOf } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import type { Foundation } from './foundation.js';

type AccountsDeps = MainRuntime & Pick<Foundation, 'config' | 'kv' | 'numbers' | 'namespaces' | 'audit' | 'closers'>;

/** Throws `failed_precondition` if the store has lost its accounts. */
export async function composeAccounts(deps: AccountsDeps, mark: AccountsMark): Promise<Accounts> {
  const { config, kv, clock, random, logger, audit, numbers, namespaces, closers } = deps;
  const clientAccount = config.tls?.clientAccount;
  // With optional certificates, only the accounts keep out a caller that has none.
  const areRequired = config.requireAccounts || config.issuers.length > 0 || clientAccount !== undefined;
  const closeWorkers = () => Atomics.store(numbers.needsCredentials, 0, 1);
  const marking = deps.tasks.add({ name: 'accounts-mark', run: () => mark.set() });
  const accounts = await openAccounts({
    kv,
    clock,
    random,
    logger,
    passwordCost,
    audit,
    areRequired,
    issuers: config.issuers,
    outageGraceMilliseconds: engineOf(config).isExternal ? 1000 * config.outageGraceSeconds : undefined,
    namespaces: () => namespaces.catalog.all,
    publicBlobs: config.publicBlobs,
    onExist() {
      closeWorkers();
      void marking.join();
    },
    onInvalidate: () => Atomics.add(numbers.credentialGeneration, 0, 1),
    onKeysRead: () => Atomics.add(numbers.keyGeneration, 0, 1),
  });
  closers.add(() => {
    // A bucket that does not respond must not delay the shutdown. The next start sets the mark.
    void marking.close();
    return accounts.close();
  });
  const { authenticator } = accounts;
  namespaces.onChange((isCurrent) => (isCurrent ? authenticator.forgetAll() : authenticator.expireAll()));
  // Another server may create the first account, and set the mark, at any time.
  const areLost = (await areAccountsLost(mark, kv, accounts.exist())) && (await accounts.accountStore.isEmpty());
  if (areLost && !config.requireAccounts) throw accountsLost(config);
  if (areRequired) closeWorkers();
  if (accounts.awaitsFirst()) logger.warn('there is no account yet: the server serves only the creation of the first');
  if (clientAccount !== undefined && (await accounts.accountStore.get(clientAccount)) === undefined) {
    logger.warn(
      { account: clientAccount },
      'the account of --tls-client-account does not exist: certificates are refused',
    );
  }
  return accounts;
}
