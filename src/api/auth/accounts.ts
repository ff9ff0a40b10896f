// All that a server knows about its accounts, put together over the metadata. The server follows the changes that other servers
// make, so that a right that is taken away ends at once everywhere. While it cannot follow them, it remembers nothing that it
// has read. The caller owns the metadata, and closes it after the accounts.

import { type Clock, sleep } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { Random } from '../../base/random.js';
import { accountsPrefix, prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { accountOfKey, accountPrefix, type Credential, credentialOfKey } from './account-records.js';
import { AccountBook } from './account-store.js';
import { Authenticator } from './authenticator.js';
import { type Authorizer, createGate } from './authorizer.js';
import { FailedLogins } from './failed-logins.js';
import { LoginBook } from './login-store.js';
import { type CheckPassword, passwordCheck } from './password-check.js';
import { type PasswordCost, PasswordHasher } from './password-hasher.js';
import { endDescendants } from './revoke-descendants.js';
import { SignedTokens } from './signed-tokens.js';
import { openSigningKeys, rotateSigningKey } from './signing-keys.js';

export interface AccountsDeps {
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly passwordCost: PasswordCost;
  /** Called once, as soon as this server knows that there is an account. */
  readonly onExist?: (() => void) | undefined;
  /** Called whenever the signing key may have been exchanged. */
  readonly onKeysRead?: (() => void) | undefined;
  /** See `AuthenticatorDeps`. */
  readonly onInvalidate?: (() => void) | undefined;
}

export interface Accounts {
  readonly authorizer: Authorizer;
  readonly book: AccountBook;
  readonly logins: LoginBook;
  readonly hasher: PasswordHasher;
  readonly failures: FailedLogins;
  readonly signed: SignedTokens;
  readonly authenticator: Authenticator;
  readonly checkPassword: CheckPassword;
  /** As `rotateSigningKey`. This server uses the new key when the promise resolves, other servers do within moments. */
  rotateKey(overlapSeconds: number): Promise<void>;
  /** Whether there are accounts. If so, callers need credentials. */
  exist(): boolean;
  /** Stops following changes. Once this has resolved, the metadata may be closed. */
  close(): Promise<void>;
}

/** Makes the signing key when there is none. Fails as the metadata does. */
export async function openAccounts(deps: AccountsDeps): Promise<Accounts> {
  const { kv, clock, random, logger, passwordCost, onInvalidate } = deps;
  const readKeys = () => openSigningKeys(deps);
  await readKeys();
  const signed = new SignedTokens({ keys: readKeys, clock });
  let exist = false;
  const note = (found: boolean) => {
    if (found && !exist) deps.onExist?.();
    exist ||= found;
  };
  const onChange = (name: string) => authenticator.forget(name);
  const book = new AccountBook({
    kv,
    clock,
    random,
    onChange(name) {
      // Any change means that there are accounts: the last one can be removed only while no server runs.
      note(true);
      onChange(name);
    },
  });
  const logins = new LoginBook({ kv, clock, random, onChange });
  const hasher = new PasswordHasher({ random, cost: passwordCost });
  const failures = new FailedLogins(clock);
  const checkPassword = passwordCheck({ book, hasher, failures });
  const authenticator: Authenticator = new Authenticator({
    book,
    logins,
    signed,
    checkPassword,
    clock,
    random,
    onInvalidate,
  });
  note(!(await book.isEmpty()));

  let isFollowing = false;
  const rereadKeys = async () => {
    const keys = await readKeys();
    if (isFollowing) signed.use(keys);
    authenticator.forgetAll();
    deps.onKeysRead?.();
  };
  // Covers the ends that no caller follows up: a crash, a server of an older release, a login that ends by itself.
  let sweeping = Promise.resolve();
  const sweep = (of?: Credential) => {
    sweeping = sweeping
      .then(() => (stopping.signal.aborted ? undefined : endDescendants({ kv, onChange }, of)))
      .catch((err: unknown) => logger.warn({ err }, 'tokens whose parent has ended could not be revoked'));
  };
  const stopping = new AbortController();
  const following = follow(kv, clock, logger, stopping.signal, {
    async beginning(found) {
      note(found);
      isFollowing = true;
      await rereadKeys();
      authenticator.setFollowing(true);
      sweep();
    },
    ended: sweep,
    keyChanged: rereadKeys,
    changed(name) {
      note(true);
      authenticator.forget(name);
    },
    lost() {
      isFollowing = false;
      signed.use(readKeys);
      authenticator.setFollowing(false);
    },
  });
  return {
    authorizer: createGate({ authenticator, clock, isClosed: () => exist }),
    book,
    logins,
    hasher,
    failures,
    signed,
    authenticator,
    checkPassword,
    async rotateKey(overlapSeconds) {
      try {
        await rotateSigningKey({ kv, clock, random }, overlapSeconds);
      } finally {
        // Also after a failure: the key may have been exchanged all the same.
        await rereadKeys();
      }
    },
    exist: () => exist,
    async close() {
      stopping.abort();
      await following;
      await sweeping;
    },
  };
}

interface Follower {
  /** From this call on, every change is reported. `found` says whether there are accounts now. */
  beginning(found: boolean): Promise<void>;
  keyChanged(): Promise<void>;
  changed(name: string): void;
  /** The record of a login or a token was deleted. */
  ended(credential: Credential): void;
  lost(): void;
}

/** Follows changes until the signal aborts. Never rejects. */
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
        for (const event of events) {
          const name = accountOfKey(event.kind === 'put' ? event.item.key : event.key);
          if (name !== undefined) follower.changed(name);
          else await follower.keyChanged();
          const ended = event.kind === 'put' ? undefined : credentialOfKey(event.key);
          if (ended !== undefined) follower.ended(ended);
        }
      }
    } catch (error) {
      if (!signal.aborted) logger.warn({ err: error }, 'changes of accounts cannot be followed: trying again');
    }
    follower.lost();
    if (!signal.aborted) await sleep(clock, limits.accountWatchRetryMilliseconds, signal);
  }
}
