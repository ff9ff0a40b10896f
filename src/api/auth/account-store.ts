// The accounts and their lasting tokens in the metadata. Each change is one transaction, which fails if the records that it was
// decided on have changed. As long as there are accounts, one of them is an admin: the first account must be one, and the
// last admin stays.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Random, uniqueName } from '../../base/random.js';
import { absent, prefixRange, present, unchanged } from '../../meta/keys.js';
import type { KeyValue, Operation as KvOperation, KvStore, Txn } from '../../meta/kv.js';
import {
  type AccountRecord,
  accountKey,
  accountPrefix,
  accountRecord,
  childKey,
  credentialKey,
  decodeRecord,
  encodeRecord,
  isAccountName,
  isSavedLogin,
  keyRest,
  loginKey,
  type TokenRecord,
  tokenKey,
  tokenRecord,
} from './account-records.js';
import type { Operation, Role } from './principal.js';
import { endDescendants } from './revoke-descendants.js';

export interface Account extends Omit<AccountRecord, 'version'> {
  readonly name: string;
  /** The record as it was read, for transactions that require it to be unchanged. */
  readonly item: KeyValue;
}

export interface LastingToken extends Omit<TokenRecord, 'version'> {
  readonly id: string;
}

export interface NewToken extends Pick<TokenRecord, 'isLimited' | 'parent' | 'passwordAt'> {
  readonly label: string;
  readonly operations: readonly Operation[];
  /** In milliseconds of Unix time; undefined: it lasts until it is revoked. */
  readonly expiresAt: number | undefined;
}

export interface NewAccount {
  readonly name: string;
  readonly roles: readonly Role[];
  readonly passwordHash: string | undefined;
  readonly email: string;
}

export interface AccountBookDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Called after each change of an account, before the caller has its answer. */
  readonly onChange: (name: string) => void;
}

export class AccountBook {
  readonly #deps: AccountBookDeps;

  constructor(deps: AccountBookDeps) {
    this.#deps = deps;
  }

  async isEmpty(): Promise<boolean> {
    const { items } = await this.#deps.kv.range(prefixRange(accountPrefix), { limit: 1, keysOnly: true });
    return items.length === 0;
  }

  async get(name: string): Promise<Account | undefined> {
    const item = isAccountName(name) ? await this.#deps.kv.get(accountKey(name)) : undefined;
    return item && toAccount(item);
  }

  /** In order of names. */
  async list({ after, limit }: { readonly after?: string | undefined; readonly limit: number }): Promise<Account[]> {
    const range = { limit, ...(after !== undefined && { after: accountKey(after) }) };
    return (await this.#deps.kv.range(prefixRange(accountPrefix), range)).items.map(toAccount);
  }

  count(): Promise<number> {
    return this.#deps.kv.count(prefixRange(accountPrefix));
  }

  /**
   * `invalid_argument` for a malformed name or an empty list of roles, `already_exists` for a name that is taken,
   * `failed_precondition` when the first account is no admin, `no_space` beyond `accountsCountMax`.
   */
  async add({ name, roles, passwordHash, email }: NewAccount): Promise<Account> {
    if (!isAccountName(name)) {
      const expected = 'lower-case letters, digits and . _ @ -, 64 at most, and a letter or a digit first';
      throw new CairnError('invalid_argument', `${JSON.stringify(name)} is no account name: expected ${expected}`);
    }
    refuseNoRole(roles);
    if (email.length > limits.emailCharactersMax)
      throw new CairnError('invalid_argument', 'the e-mail address is too long');
    const count = await this.count();
    if (count === 0 && !roles.includes('admin')) {
      throw new CairnError('failed_precondition', 'the first account has to be an admin: nobody could make others');
    }
    if (count >= limits.accountsCountMax)
      throw new CairnError('no_space', `there are ${count} accounts, and no room for more`);
    const createdAt = this.#deps.clock.now();
    const record = { version: 1 as const, roles: [...new Set(roles)], email, createdAt };
    const whole = passwordHash === undefined ? record : { ...record, passwordHash };
    const key = accountKey(name);
    const { succeeded } = await this.#change(name, {
      compares: [absent(key)],
      success: [{ kind: 'put', key, value: encodeRecord(accountRecord, whole) }],
    });
    if (!succeeded) throw new CairnError('already_exists', `there is an account ${name} already`);
    return this.#required(name);
  }

  /**
   * Removes an account with its logins, its tokens and their descendants. `not_found` when there is none; `failed_precondition` for
   * the last admin, unless it is the only account and `evenTheLast` is set.
   */
  async remove(name: string, { evenTheLast = false } = {}): Promise<void> {
    await this.#untilDone(async () => {
      const account = await this.#required(name);
      const heir = account.roles.includes('admin') ? await this.#anotherAdmin(name) : undefined;
      const mayGo =
        heir !== undefined || !account.roles.includes('admin') || (evenTheLast && (await this.count()) === 1);
      if (!mayGo) throw lastAdmin(name);
      const { succeeded } = await this.#change(name, {
        compares: [unchanged(account.item.key, account.item), ...(heir ? [unchanged(heir.item.key, heir.item)] : [])],
        success: [
          { kind: 'delete', range: { start: account.item.key } },
          { kind: 'delete', range: prefixRange(loginKey(name)) },
          { kind: 'delete', range: prefixRange(tokenKey(name)) },
        ],
      });
      return succeeded;
    });
    await endDescendants(this.#deps, name);
  }

  /**
   * Takes effect with the next call that is made by this account. `not_found` when there is none; `invalid_argument` for an
   * empty list of roles; `failed_precondition` when no admin would be left.
   */
  async setRoles(name: string, roles: readonly Role[]): Promise<Account> {
    refuseNoRole(roles);
    await this.#untilDone(async () => {
      const { item, roles: before } = await this.#required(name);
      const resigns = before.includes('admin') && !roles.includes('admin');
      const heir = resigns ? await this.#anotherAdmin(name) : undefined;
      if (resigns && heir === undefined) throw lastAdmin(name);
      const record = { ...decodeRecord(accountRecord, item.value), roles: [...new Set(roles)] };
      const { succeeded } = await this.#change(name, {
        compares: [unchanged(item.key, item), ...(heir ? [unchanged(heir.item.key, heir.item)] : [])],
        success: [{ kind: 'put', key: item.key, value: encodeRecord(accountRecord, record) }],
      });
      return succeeded;
    });
    return this.#required(name);
  }

  /** Ends all logins, saved ones included, and their descendants; other tokens stay. `not_found` when there is no such account. */
  async setPassword(name: string, passwordHash: string): Promise<void> {
    await this.#untilDone(async () => {
      const { item } = await this.#required(name);
      const record = { ...decodeRecord(accountRecord, item.value), passwordHash };
      const { succeeded } = await this.#change(name, {
        compares: [unchanged(item.key, item)],
        success: [
          { kind: 'put', key: item.key, value: encodeRecord(accountRecord, record) },
          { kind: 'delete', range: prefixRange(loginKey(name)) },
        ],
      });
      return succeeded;
    });
    for (const token of (await this.tokens(name)).filter(isSavedLogin)) {
      await this.#change(name, { success: deletionOf(name, token) });
    }
    await endDescendants(this.#deps, name);
  }

  /**
   * Removes expired ones. `not_found` when there is no such account; `no_space` beyond `tokensPerAccountCountMax`; `conflict` when
   * the parent has ended.
   */
  async createToken(name: string, { label, operations, expiresAt, ...origin }: NewToken): Promise<LastingToken> {
    if (label.length > limits.tokenLabelCharactersMax)
      throw new CairnError('invalid_argument', 'the label is too long');
    const { item } = await this.#required(name);
    const now = this.#deps.clock.now();
    const earlier = await this.tokens(name);
    const expired = earlier.filter((token) => token.expiresAt !== undefined && token.expiresAt <= now);
    if (earlier.length - expired.length >= limits.tokensPerAccountCountMax) {
      throw new CairnError('no_space', `${name} has ${limits.tokensPerAccountCountMax} tokens: revoke some first`);
    }
    const id = uniqueName(this.#deps.random);
    const record = { version: 1 as const, label, operations: [...operations], createdAt: now, ...origin };
    const { parent } = origin;
    const whole = expiresAt === undefined ? record : { ...record, expiresAt };
    const { succeeded } = await this.#change(name, {
      compares: [unchanged(item.key, item), ...(parent ? [present(credentialKey(parent))] : [])],
      success: [
        { kind: 'put', key: tokenKey(name, id), value: encodeRecord(tokenRecord, whole) },
        ...(parent ? [{ kind: 'put', key: childKey(parent, name, id), value: new Uint8Array() } as const] : []),
        ...expired.slice(0, limits.kvOperationsCountMax / 2 - 1).flatMap((token) => deletionOf(name, token)),
      ],
    });
    if (!succeeded)
      throw new CairnError('conflict', `the account ${name} or the caller's credentials were changed meanwhile`);
    return { ...whole, id };
  }

  async token(name: string, id: string): Promise<LastingToken | undefined> {
    const item = await this.#deps.kv.get(tokenKey(name, id));
    return item && { ...decodeRecord(tokenRecord, item.value), id };
  }

  /** All tokens of an account, those that have expired included. */
  async tokens(name: string): Promise<LastingToken[]> {
    const prefix = tokenKey(name);
    const { items } = await this.#deps.kv.range(prefixRange(prefix), { limit: limits.tokensPerAccountCountMax });
    return items.map((item) => ({ ...decodeRecord(tokenRecord, item.value), id: keyRest(item.key, prefix) }));
  }

  /** Ends a token and its descendants. `not_found` when there is none. */
  async revokeToken(name: string, id: string): Promise<void> {
    const token = await this.token(name, id);
    if (token !== undefined) await this.#change(name, { success: deletionOf(name, token) });
    // Also without a record: an earlier revocation may have been interrupted.
    await endDescendants(this.#deps, { name, kind: 'token', id });
    if (token === undefined) throw new CairnError('not_found', `${name} has no token ${JSON.stringify(id)}`);
  }

  async #change(name: string, txn: Txn) {
    try {
      return await this.#deps.kv.txn(txn);
    } finally {
      // Also after a failure: the transaction may have been committed all the same.
      this.#deps.onChange(name);
    }
  }

  async #required(name: string): Promise<Account> {
    const account = await this.get(name);
    if (account === undefined) throw new CairnError('not_found', `there is no account ${JSON.stringify(name)}`);
    return account;
  }

  async #anotherAdmin(name: string): Promise<Account | undefined> {
    for (let after: string | undefined; ; ) {
      const page: Account[] = await this.list({ after, limit: limits.kvPageCountMax });
      const found = page.find((account) => account.name !== name && account.roles.includes('admin'));
      if (found !== undefined || page.length < limits.kvPageCountMax) return found;
      after = page.at(-1)!.name;
    }
  }

  async #untilDone(attempt: () => Promise<boolean>): Promise<void> {
    for (let i = 0; i < limits.accountChangeAttemptsCountMax; i++) if (await attempt()) return;
    throw new CairnError('conflict', 'others keep changing the same account');
  }
}

function toAccount(item: KeyValue): Account {
  return { ...decodeRecord(accountRecord, item.value), name: keyRest(item.key, accountPrefix), item };
}

/** Deletes a token's record, and the link from its parent. */
function deletionOf(name: string, { id, parent }: LastingToken): KvOperation[] {
  const keys = [tokenKey(name, id), ...(parent ? [childKey(parent, name, id)] : [])];
  return keys.map((start) => ({ kind: 'delete', range: { start } }));
}

function refuseNoRole(roles: readonly Role[]): void {
  if (roles.length === 0) throw new CairnError('invalid_argument', 'an account needs a role');
}

function lastAdmin(name: string): CairnError {
  return new CairnError('failed_precondition', `${name} is the last admin: make another first`);
}
