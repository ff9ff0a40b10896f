// Account administration on a data directory that no server has open, or directly in etcd or PostgreSQL. This is how the first
// admin is created, and how a locked-out admin regains access. Write access to the metadata is the only authorization.

import type { Account, LongLivedToken } from '../../api/auth/account-store.js';
import { type Accounts, openAccounts } from '../../api/auth/accounts.js';
import { checkedGrants } from '../../api/auth/grants.js';
import { mintToken } from '../../api/auth/mint-token.js';
import { refuseWeak } from '../../api/auth/password-check.js';
import { passwordCost } from '../../api/auth/password-hasher.js';
import { unrestrictedPrincipal } from '../../api/auth/principal.js';
import { systemClock } from '../../base/clock.js';
import { CairnError, errorCode, withMessage } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { systemRandom } from '../../base/random.js';
import {
  type AccountAdmin,
  type AccountInfo,
  type GrantInfo,
  type NewAccount,
  type NewToken,
  type RoleName,
  type TokenInfo,
  tokenRequestOf,
} from '../../client/services/account-client.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { openStoreFile } from '../../store/cas/store-file.js';
import { accountsMarkFile, recordAccountsRemoved } from '../../store/trust/accounts-mark.js';
import { isRaftDirectory, openMetadata } from '../backend/open-metadata.js';
import { type ServerConfig, serverConfig } from '../config/config.js';
import { createLogger } from '../config/logger.js';

/**
 * Runs `work` on the accounts of a directory. Throws `failed_precondition` if a server has it open, if it is not a
 * store, or if it belongs to a Raft group; `not_found` if it has no metadata and `make` is false. If `config` names
 * etcd or PostgreSQL, uses that and not the directory.
 */
export async function withOfflineAccounts<T>(
  { data, make, config }: { readonly data: string; readonly make: boolean; readonly config?: ServerConfig },
  work: (admin: AccountAdmin) => Promise<T>,
): Promise<T> {
  if (config?.meta === 'etcd' || config?.meta === 'postgres') return withAccounts(config, work);
  if (await isRaftDirectory(data)) {
    throw new CairnError(
      'failed_precondition',
      `the accounts of ${data} belong to a Raft group: an admin must change them through a running server. ` +
        'If no admin can log in, restart one node with `--tls-client-ca CA --tls-client-account ADMIN`, ' +
        'run `cairn user passwd ADMIN --cert FILE --key FILE` with a certificate of that CA, ' +
        'and restart the node without those flags: see docs/operating/accounts.md#a-lost-admin-password',
    );
  }
  const hasMetadata = (await nodeFileSystem.list(data)).includes('meta');
  if (!make && !hasMetadata) throw new CairnError('not_found', `${data} is not a data directory with accounts`);
  const opening = openStoreFile({ fs: nodeFileSystem, directory: data, random: systemRandom });
  const directory = await opening.catch((error: unknown) => {
    if (!hasMetadata || errorCode(error) !== 'failed_precondition') throw error;
    throw withMessage(error, `${(error as Error).message}; while a server runs, log in to it and omit --data`);
  });
  try {
    return await withAccounts(serverConfig({ data }), work);
  } finally {
    await directory.release();
  }
}

async function withAccounts<T>(config: ServerConfig, work: (admin: AccountAdmin) => Promise<T>): Promise<T> {
  const logger = createLogger(config.logLevel);
  const metadata = await openMetadata({ config, logger, clock: systemClock });
  try {
    const deps = { kv: metadata.kv, clock: systemClock, random: systemRandom, logger, passwordCost };
    const accounts = await openAccounts(deps);
    try {
      const existed = accounts.exist();
      const result = await work(new OfflineAccounts(accounts, config.meta === 'level'));
      const isEmpty = await accounts.accountStore.isEmpty();
      if (isEmpty && existed) await recordAccountsRemoved(metadata.kv);
      // With shared metadata, the servers set their own marks.
      if (!isEmpty && config.meta === 'level') await accountsMarkFile(config.data).set();
      return result;
    } finally {
      await accounts.close();
    }
  } finally {
    await metadata.close();
  }
}

class OfflineAccounts implements AccountAdmin {
  /** `isAlone` says that no server runs, so the last admin may go. */
  constructor(
    private readonly deps: Accounts,
    private readonly isAlone: boolean,
  ) {}

  async addAccount({ name, roles, grants, password, email = '' }: NewAccount): Promise<AccountInfo> {
    const passwordHash = password === undefined ? undefined : await this.#hash(password);
    return this.deps.accountStore.add({ name, roles, grants: checkedGrants(grants ?? []), passwordHash, email });
  }

  async *accounts(): AsyncGenerator<AccountInfo> {
    for (let after: string | undefined; ;) {
      const page: Account[] = await this.deps.accountStore.list({ after, limit: metadataLimits.kvPageCountMax });
      yield* page;
      if (page.length < metadataLimits.kvPageCountMax) return;
      after = page.at(-1)!.name;
    }
  }

  setRoles(name: string, roles: readonly RoleName[]): Promise<AccountInfo> {
    return this.deps.accountStore.setRoles(name, roles);
  }

  setGrant(name: string, grant: GrantInfo): Promise<AccountInfo> {
    return this.deps.accountStore.setGrant(name, checkedGrants([grant])[0]!);
  }

  removeAccount(name: string): Promise<void> {
    return this.deps.accountStore.remove(name, { evenTheLast: this.isAlone });
  }

  async setPassword(name: string | undefined, password: string): Promise<void> {
    await this.deps.accountStore.setPassword(required(name), await this.#hash(password));
  }

  async createToken(wanted: NewToken) {
    const { grants, ...limits } = tokenRequestOf(wanted);
    const request = { ...limits, name: required(wanted.account), grants: grants && checkedGrants(grants) };
    const { text, token } = await mintToken(this.deps, systemClock, unrestrictedPrincipal, request);
    return { ...infoOf(token), token: text };
  }

  async *tokens(account: string | undefined): AsyncGenerator<TokenInfo> {
    for await (const token of this.deps.accountStore.allTokens(required(account))) {
      yield infoOf(token);
    }
  }

  revokeToken(account: string | undefined, id: string): Promise<void> {
    return this.deps.accountStore.revokeToken(required(account), id);
  }

  rotateKey(overlapSeconds: number): Promise<void> {
    return this.deps.rotateKey(overlapSeconds);
  }

  #hash(password: string): Promise<string> {
    refuseWeak(password);
    return this.deps.hasher.hash(password);
  }
}

function infoOf({ grants, ...token }: LongLivedToken): TokenInfo {
  const scope = grants !== undefined && grants !== 'account' && { grants };
  return { ...token, ...scope, expiresAt: token.expiresAt, ...(token.parent && { parentId: token.parent.id }) };
}

/** Offline there is no logged-in account to default to. */
function required(name: string | undefined): string {
  if (name === undefined) throw new CairnError('invalid_argument', 'with --data, name the account');
  return name;
}
