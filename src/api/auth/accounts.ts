// Assembles a server's authentication and authorization on top of the metadata. It watches the account records, so that
// a revocation on any server takes effect on all. While the watch is down, nothing is cached. The caller owns the
// metadata store, and must close it after the accounts.

import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import type { Logger } from '../../base/monitoring/logger.js';
import type { NamespaceSettings } from '../../base/names/namespace.js';
import type { Random } from '../../base/random.js';
import { accountsPrefix, prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { RecordAudit } from '../audit/audit-entry.js';
import {
  accountOfKey,
  accountPrefix,
  type Credential,
  credentialOfKey,
  shortIdOfKey,
  shortIdPrefix,
} from './account-records.js';
import { AccountStore } from './account-store.js';
import { Authenticator } from './authenticator.js';
import { type Authorizer, createAuthorizer } from './authorizer.js';
import { FailedLogins } from './failed-logins.js';
import { LoginStore } from './login-store.js';
import type { IssuerSettings } from './oidc/issuer-settings.js';
import { Issuers } from './oidc/issuers.js';
import { type CheckPassword, passwordCheck } from './password-check.js';
import { type PasswordCost, PasswordHasher } from './password-hasher.js';
import { revokeDescendants } from './revoke-descendants.js';
import { SignedTokens } from './signed-tokens.js';
import { openSigningKeys, rotateSigningKey } from './signing-keys.js';

export interface AccountsDeps {
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly passwordCost: PasswordCost;
  /** Whether a server without accounts refuses callers, instead of admitting all. */
  readonly areRequired?: boolean | undefined;
  readonly issuers?: readonly IssuerSettings[] | undefined;
  /** See `AuthenticatorDeps`. */
  readonly namespaces?: (() => readonly NamespaceSettings[]) | undefined;
  readonly publicBlobs?: boolean | undefined;
  readonly outageGraceMilliseconds?: number | undefined;
  readonly audit?: RecordAudit | undefined;
  /** Called once, when this server first learns that an account exists. */
  readonly onExist?: (() => void) | undefined;
  /** Called whenever the signing key may have been rotated. */
  readonly onKeysRead?: (() => void) | undefined;
  /** See `AuthenticatorDeps`. */
  readonly onInvalidate?: (() => void) | undefined;
}

export interface Accounts {
  readonly authorizer: Authorizer;
  readonly accountStore: AccountStore;
  readonly logins: LoginStore;
  readonly hasher: PasswordHasher;
  readonly failures: FailedLogins;
  readonly signed: SignedTokens;
  readonly issuers: Issuers;
  readonly authenticator: Authenticator;
  readonly checkPassword: CheckPassword;
  /** See `rotateSigningKey`. This server uses the new key on return; others switch when their watch reports it. */
  rotateKey(overlapSeconds: number): Promise<void>;
  /** Whether any account exists, in which case callers need credentials. */
  exist(): boolean;
  /** Whether accounts are required and none exists. The server then serves only the creation of the first. */
  awaitsFirst(): boolean;
  /** Stops the watch. The metadata store may be closed once this resolves. */
  close(): Promise<void>;
}

/** Creates the signing key if there is none. */
export async function openAccounts(deps: AccountsDeps): Promise<Accounts> {
  const { kv, clock, random, logger, passwordCost, onInvalidate, audit, namespaces = () => [] } = deps;
  const readKeys = () => openSigningKeys(deps);
  await readKeys();
  const signed = new SignedTokens({ keys: readKeys, clock });
  let exist = false;
  const observeAccounts = (found: boolean) => {
    if (found && !exist) deps.onExist?.();
    exist ||= found;
  };
  const onChange = (name: string) => authenticator.forget(name);
  const accountStore = new AccountStore({
    kv,
    clock,
    random,
    onChange(name) {
      // Any change implies that accounts exist: the last one can be removed only while no server runs.
      observeAccounts(true);
      onChange(name);
    },
  });
  const logins = new LoginStore({ kv, clock, random, onChange });
  const hasher = new PasswordHasher({ random, cost: passwordCost });
  const failures = new FailedLogins(clock, logger);
  const checkPassword = passwordCheck({ accountStore, hasher, failures, random, audit });
  const issuers = new Issuers({ settings: deps.issuers ?? [], clock, logger });
  const authenticator: Authenticator = new Authenticator({
    accountStore,
    logins,
    signed,
    checkPassword,
    issuers,
    namespaces,
    publicBlobs: deps.publicBlobs,
    audit,
    clock,
    random,
    onInvalidate,
    outageGraceMilliseconds: deps.outageGraceMilliseconds,
  });
  observeAccounts(!(await accountStore.isEmpty()));

  let isFollowing = false;
  const rereadKeys = async () => {
    const keys = await readKeys();
    if (isFollowing) signed.use(keys);
    authenticator.forgetAll();
    deps.onKeysRead?.();
  };
  // Finishes revocations that were left incomplete by a crash, or by a login that ended by itself.
  let sweeping = Promise.resolve();
  const sweep = (of?: Credential) => {
    sweeping = sweeping
      .then(() => (stopping.signal.aborted ? undefined : revokeDescendants({ kv, onChange }, of)))
      .catch((err: unknown) => logger.warn({ err }, 'failed to revoke tokens whose parent was revoked'));
  };
  const stopping = new AbortController();
  const following = follow(kv, clock, logger, stopping.signal, {
    async beginning(found) {
      observeAccounts(found);
      isFollowing = true;
      await rereadKeys();
      authenticator.setFollowing(true);
      sweep();
    },
    ended: sweep,
    keyChanged: rereadKeys,
    changed(name) {
      observeAccounts(true);
      authenticator.forget(name);
    },
    lost() {
      isFollowing = false;
      signed.use(readKeys);
      authenticator.setFollowing(false);
    },
  });
  const awaitsFirst = () => !exist && deps.areRequired === true;
  const authorizer = createAuthorizer({ authenticator, clock, isClosed: () => exist || awaitsFirst() });
  return {
    authorizer: {
      ...authorizer,
      admit(caller, permission) {
        if (!awaitsFirst() || permission === 'public') return authorizer.admit(caller, permission);
        const advice = 'create the first with `cairn user add NAME --role admin`';
        throw new CairnError('unauthenticated', `this server requires accounts, and has none yet: ${advice}`);
      },
    },
    awaitsFirst,
    accountStore,
    logins,
    hasher,
    failures,
    signed,
    issuers,
    authenticator,
    checkPassword,
    async rotateKey(overlapSeconds) {
      try {
        await rotateSigningKey({ kv, clock, random }, overlapSeconds);
      } finally {
        // Also after an error, since the key may still have been rotated.
        await rereadKeys();
      }
    },
    exist: () => exist,
    async close() {
      issuers.close();
      stopping.abort();
      await following;
      await sweeping;
    },
  };
}

interface Follower {
  /** Every later change is reported. `found` is whether any account exists now. */
  beginning(found: boolean): Promise<void>;
  keyChanged(): Promise<void>;
  changed(name: string): void;
  /** The record of a login or a token was deleted. */
  ended(credential: Credential): void;
  lost(): void;
}

/** Watches the account records until the signal aborts, reconnecting after errors. Never rejects. */
async function follow(
  kv: KvStore,
  clock: Clock,
  logger: Logger,
  signal: AbortSignal,
  follower: Follower,
): Promise<void> {
  while (!signal.aborted) {
    try {
      const { items, revision } = await kv.range(prefixRange(accountPrefix), { limit: 1, keysOnly: true });
      await follower.beginning(items.length > 0);
      const options = { from: revision + 1, signal, endsWhenCutOff: true };
      for await (const { events } of kv.watch(prefixRange(accountsPrefix), options)) {
        const changed = new Set<string | undefined>();
        for (const event of events) {
          const key = event.kind === 'put' ? event.item.key : event.key;
          const shortId = shortIdOfKey(key);
          // Short tokens come and expire all the time, which must not empty the caches.
          if (shortId !== undefined && (event.kind === 'put' || shortId < shortIdPrefix(clock.now() + 1000))) continue;
          changed.add(accountOfKey(key));
          // For a batch of short tokens, the sweep of their parent covers their descendants.
          const isInBatch = shortId !== undefined && events.length > 2;
          const ended = event.kind === 'put' || isInBatch ? undefined : credentialOfKey(key);
          if (ended !== undefined) follower.ended(ended);
        }
        for (const name of changed) {
          if (name !== undefined) follower.changed(name);
          else await follower.keyChanged();
        }
      }
    } catch (error) {
      if (!signal.aborted) logger.warn({ err: error }, 'watching account changes failed; retrying');
    }
    follower.lost();
    if (!signal.aborted) await sleep(clock, accessLimits.accountWatchRetryMilliseconds, signal);
  }
}
