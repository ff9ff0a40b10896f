// Stores accounts and their long-lived tokens in the metadata, using optimistic concurrency. Invariant: if any account
// exists, at least one is an admin. So the first account must be an admin, and the last admin cannot be removed.

import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { type Random, uniqueName } from '../../base/random.js';
import { absent, prefixRange, present, unchanged } from '../../meta/keys.js';
import type { KeyRange, KeyValue, Operation as KvOperation, KvStore, Txn } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';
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
  shortIdPrefix,
  shortIdStart,
  type TokenRecord,
  tokenKey,
  tokenRecord,
} from './account-records.js';
import { checkedGrants, type Grant, mergeGrants } from './grants.js';
import type { Operation, Role } from './principal.js';
import { revokeDescendants } from './revoke-descendants.js';

const accountsCountMax = 10_000;
export const emailCharactersMax = 254;
/** Short tokens do not count. */
export const tokensPerAccountCountMax = 256;
/** The part of an account's remaining short tokens that one server creates before it counts them again. */
const shortTokensUncountedShare = 1 / 8;
/** With this many of them left, the count begins in the background, so that no caller waits for it. */
const shortTokensEarlyCount = 4000;
/** Expired tokens that the creation of one token deletes. Each takes up to two operations, and so does the new one. */
const expiredTokensDeletedCountMax = metadataLimits.kvOperationsCountMax / 2 - 1;
/** Attempts at an account update that conflicts with concurrent updates. */
const accountChangeAttemptsCountMax = 8;

export interface Account extends Omit<AccountRecord, 'version'> {
  readonly name: string;
  /** The record as read, for compare-and-swap. */
  readonly item: KeyValue;
}

export interface LongLivedToken extends Omit<TokenRecord, 'version'> {
  readonly id: string;
}

export interface NewToken extends Pick<TokenRecord, 'grants' | 'isLimited' | 'parent' | 'passwordAt'> {
  readonly label: string;
  readonly operations: readonly Operation[];
  /** Milliseconds since the Unix epoch; undefined if the token never expires. */
  readonly expiresAt: number | undefined;
  /** Counts the token against the limit of short tokens. It must expire. */
  readonly isShort?: boolean;
}

export interface NewAccount {
  readonly name: string;
  readonly roles: readonly Role[];
  readonly grants?: readonly Grant[] | undefined;
  readonly passwordHash: string | undefined;
  readonly email: string;
}

export interface AccountStoreDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Called after each change to an account, before the change is acknowledged. */
  readonly onChange: (name: string) => void;
}

export class AccountStore {
  /** By account: the short tokens that this server may create before it counts them again. */
  readonly #shortAllowances = new Map<string, number>();
  readonly #shortCounts = new SingleFlight<void>();

  constructor(private readonly deps: AccountStoreDeps) {}

  async isEmpty(): Promise<boolean> {
    const { items } = await this.deps.kv.range(prefixRange(accountPrefix), { limit: 1, keysOnly: true });
    return items.length === 0;
  }

  async get(name: string): Promise<Account | undefined> {
    const item = isAccountName(name) ? await this.deps.kv.get(accountKey(name)) : undefined;
    return item && toAccount(item);
  }

  /** Sorted by name. */
  async list({ after, limit }: { readonly after?: string | undefined; readonly limit: number }): Promise<Account[]> {
    const range = { limit, ...(after !== undefined && { after: accountKey(after) }) };
    return (await readRows(this.deps.kv, prefixRange(accountPrefix), range)).map(toAccount);
  }

  count(): Promise<number> {
    return this.deps.kv.count(prefixRange(accountPrefix));
  }

  /**
   * Throws `invalid_argument` for a malformed name, `already_exists` if the name is taken,
   * `failed_precondition` if the first account is not an admin, and `no_space` above `accountsCountMax`.
   */
  async add({ name, roles, grants: given = [], passwordHash, email }: NewAccount): Promise<Account> {
    if (!isAccountName(name)) {
      const expected = 'up to 64 lower-case letters, digits and . _ @ -, starting with a letter or a digit';
      throw new CairnError('invalid_argument', `invalid account name ${JSON.stringify(name)}: expected ${expected}`);
    }
    const grants = mergeGrants(checkedGrants(given));
    if (email.length > emailCharactersMax) throw new CairnError('invalid_argument', 'the e-mail address is too long');
    const count = await this.count();
    if (count === 0 && !roles.includes('admin')) {
      throw new CairnError('failed_precondition', 'the first account must be an admin, so that it can create others');
    }
    if (count >= accountsCountMax) throw new CairnError('no_space', `the limit of ${count} accounts is reached`);
    const createdAt = this.deps.clock.now();
    const record = { version: 1 as const, roles: [...new Set(roles)], email, createdAt, ...(grants[0] && { grants }) };
    const whole = passwordHash === undefined ? record : { ...record, passwordHash };
    const key = accountKey(name);
    const { succeeded } = await this.#change(name, {
      compares: [absent(key)],
      success: [{ kind: 'put', key, value: encodeRecord(accountRecord, whole) }],
    });
    if (!succeeded) throw new CairnError('already_exists', `account ${name} already exists`);
    return this.#required(name);
  }

  /**
   * Adds those of a backup's accounts that do not exist, and returns their names. Throws `invalid_argument` for a record that is not
   * an account's, before any change.
   */
  async restore(records: Readonly<Record<string, Uint8Array>>): Promise<string[]> {
    const accounts = Object.entries(records).map(([name, value]) => {
      try {
        const { roles, grants, passwordHash, email } = decodeRecord(accountRecord, value);
        return { name, roles, grants, passwordHash, email };
      } catch (cause) {
        throw new CairnError('invalid_argument', `the record of ${JSON.stringify(name)} is not an account`, { cause });
      }
    });
    // The first account must be an admin.
    accounts.sort((a, b) => Number(b.roles.includes('admin')) - Number(a.roles.includes('admin')));
    const added: string[] = [];
    for (const account of accounts)
      if ((await this.get(account.name)) === undefined) added.push((await this.add(account)).name);
    return added.sort();
  }

  /**
   * Removes an account with its logins, its tokens and their descendants. Throws `not_found`, or `failed_precondition`
   * for the last admin, unless it is the only account and `evenTheLast` is set.
   */
  async remove(name: string, { evenTheLast = false } = {}): Promise<void> {
    await this.#untilDone(async () => {
      const account = await this.#required(name);
      const otherAdmin = account.roles.includes('admin') ? await this.#anotherAdmin(name) : undefined;
      const isRemovable =
        otherAdmin !== undefined || !account.roles.includes('admin') || (evenTheLast && (await this.count()) === 1);
      if (!isRemovable) throw lastAdmin(name);
      await this.#thinShortTokens(name);
      const { succeeded } = await this.#change(name, {
        compares: [
          unchanged(account.item.key, account.item),
          ...(otherAdmin ? [unchanged(otherAdmin.item.key, otherAdmin.item)] : []),
        ],
        success: [
          { kind: 'delete', range: { start: account.item.key } },
          { kind: 'delete', range: prefixRange(loginKey(name)) },
          { kind: 'delete', range: prefixRange(tokenKey(name)) },
        ],
      });
      return succeeded;
    });
    this.#shortAllowances.delete(name);
    await revokeDescendants(this.deps, name);
  }

  /** Deletes short tokens until one transaction can delete the rest, so that none survives to a later account of this name. */
  async #thinShortTokens(name: string): Promise<void> {
    const range = prefixRange(tokenKey(name, shortIdStart));
    for (;;) {
      const { items, more } = await this.deps.kv.range(range, { limit: metadataLimits.kvPageCountMax, keysOnly: true });
      if (!more) return;
      await this.#change(name, {
        success: [{ kind: 'delete', range: { start: range.start, end: items.at(-1)!.key } }],
      });
    }
  }

  /**
   * Takes effect on the account's next request. Throws `not_found`, and
   * `failed_precondition` if no admin would be left.
   */
  async setRoles(name: string, roles: readonly Role[]): Promise<Account> {
    await this.#untilDone(async () => {
      const { item, roles: before } = await this.#required(name);
      const isDemoted = before.includes('admin') && !roles.includes('admin');
      const otherAdmin = isDemoted ? await this.#anotherAdmin(name) : undefined;
      if (isDemoted && otherAdmin === undefined) throw lastAdmin(name);
      const record = { ...decodeRecord(accountRecord, item.value), roles: [...new Set(roles)] };
      const { succeeded } = await this.#change(name, {
        compares: [unchanged(item.key, item), ...(otherAdmin ? [unchanged(otherAdmin.item.key, otherAdmin.item)] : [])],
        success: [{ kind: 'put', key: item.key, value: encodeRecord(accountRecord, record) }],
      });
      return succeeded;
    });
    return this.#required(name);
  }

  /**
   * Replaces the grant for one namespace, or removes it if it has no operations. Takes effect on the account's next
   * request. Throws `not_found` for an unknown account or grant, and the errors of `checkedGrants`.
   */
  async setGrant(name: string, grant: Grant): Promise<Account> {
    await this.#untilDone(async () => {
      const { item, grants: before = [] } = await this.#required(name);
      const others = before.filter(({ namespace }) => namespace !== grant.namespace);
      const grants = mergeGrants(checkedGrants([...others, grant]));
      if (grant.operations.length === 0 && others.length === before.length) {
        throw new CairnError('not_found', `${name} has no grant for ${JSON.stringify(grant.namespace)}`);
      }
      const record = { ...decodeRecord(accountRecord, item.value), grants };
      const { succeeded } = await this.#change(name, {
        compares: [unchanged(item.key, item)],
        success: [{ kind: 'put', key: item.key, value: encodeRecord(accountRecord, record) }],
      });
      return succeeded;
    });
    return this.#required(name);
  }

  /** Revokes all logins, including saved ones, and their descendants. Other tokens stay valid. Throws `not_found`. */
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
    for (const token of (await this.#lastingTokens(name)).filter(isSavedLogin)) {
      await this.#change(name, { success: deletionOf(name, token) });
    }
    await revokeDescendants(this.deps, name);
  }

  /**
   * Also deletes expired tokens. Throws `not_found` for an unknown account, `no_space` above
   * `tokensPerAccountCountMax` or `shortTokensPerAccountCountMax`, and `conflict` if the parent was revoked.
   */
  async createToken(
    name: string,
    { label, operations, expiresAt, isShort, ...origin }: NewToken,
  ): Promise<LongLivedToken> {
    if (label.length > accessLimits.tokenLabelCharactersMax)
      throw new CairnError('invalid_argument', 'the label is too long');
    const { item } = await this.#required(name);
    const now = this.deps.clock.now();
    const expired = await (isShort ? this.#admitShort(name, now) : this.#admitLasting(name, now));
    const prefix = isShort ? shortIdPrefix(expiresAt!) : '';
    const id = prefix + uniqueName(this.deps.random).slice(prefix.length);
    const record = { version: 1 as const, label, operations: [...operations], createdAt: now, ...origin };
    const { parent } = origin;
    const whole = expiresAt === undefined ? record : { ...record, expiresAt };
    // Neither a new token nor an expired one is in any cache, so this is no change to report.
    const { succeeded } = await this.deps.kv.txn({
      compares: [unchanged(item.key, item), ...(parent ? [present(credentialKey(parent))] : [])],
      success: [
        { kind: 'put', key: tokenKey(name, id), value: encodeRecord(tokenRecord, whole) },
        ...(parent ? [{ kind: 'put', key: childKey(parent, name, id), value: new Uint8Array() } as const] : []),
        ...expired.slice(0, expiredTokensDeletedCountMax).flatMap((token) => deletionOf(name, token)),
      ],
    });
    if (!succeeded)
      throw new CairnError('conflict', `account ${name} or the caller's credentials changed concurrently`);
    return { ...whole, id };
  }

  /** Throws at the limit. Returns the expired tokens. */
  async #admitLasting(name: string, now: number): Promise<LongLivedToken[]> {
    const earlier = await this.#lastingTokens(name);
    const expired = earlier.filter((token) => token.expiresAt !== undefined && token.expiresAt <= now);
    if (earlier.length - expired.length < tokensPerAccountCountMax) return expired;
    const advice = 'revoke some first, or create scoped tokens that last at most a day';
    throw new CairnError('no_space', `${name} has ${tokensPerAccountCountMax} tokens: ${advice}`);
  }

  /** Like `#admitLasting`, in amortized constant time. */
  async #admitShort(name: string, now: number): Promise<LongLivedToken[]> {
    const firstAlive = tokenKey(name, shortIdPrefix(now + 1000));
    const recount = () => this.#shortCounts.run(name, () => this.#renewAllowance(name, firstAlive));
    while (!this.#shortAllowances.get(name)) await recount();
    const left = this.#shortAllowances.get(name)! - 1;
    this.#shortAllowances.set(name, left);
    // After a failure, the caller that finds none left counts again.
    if (left === shortTokensEarlyCount) recount().catch(() => {});
    return this.#tokensIn(name, { start: tokenKey(name, shortIdStart), end: firstAlive }, expiredTokensDeletedCountMax);
  }

  async #renewAllowance(name: string, firstAlive: Uint8Array): Promise<void> {
    const count = await this.deps.kv.count({ ...prefixRange(tokenKey(name)), start: firstAlive });
    const free = accessLimits.shortTokensPerAccountCountMax - count;
    if (free <= 0) throw new CairnError('no_space', `${name} has ${count} short tokens: shorten their lifetime`);
    this.#shortAllowances.set(name, Math.ceil(free * shortTokensUncountedShare));
  }

  async token(name: string, id: string): Promise<LongLivedToken | undefined> {
    const item = await this.deps.kv.get(tokenKey(name, id));
    return item && { ...decodeRecord(tokenRecord, item.value), id };
  }

  /** One page, by ID. Includes expired tokens. */
  tokens(name: string, { after = '', limit = tokensPerAccountCountMax } = {}): Promise<LongLivedToken[]> {
    return this.#tokensIn(name, { ...prefixRange(tokenKey(name)), start: tokenKey(name, `${after}\0`) }, limit);
  }

  async *allTokens(name: string): AsyncGenerator<LongLivedToken> {
    for (
      let page = await this.tokens(name);
      page.length > 0;
      page = await this.tokens(name, { after: page.at(-1)!.id })
    )
      yield* page;
  }

  countTokens(name: string): Promise<number> {
    return this.deps.kv.count(prefixRange(tokenKey(name)));
  }

  #lastingTokens(name: string): Promise<LongLivedToken[]> {
    return this.#tokensIn(name, { start: tokenKey(name), end: tokenKey(name, shortIdStart) }, tokensPerAccountCountMax);
  }

  async #tokensIn(name: string, range: KeyRange, limit: number): Promise<LongLivedToken[]> {
    const prefix = tokenKey(name);
    const items = await readRows(this.deps.kv, range, { limit });
    return items.map((item) => ({ ...decodeRecord(tokenRecord, item.value), id: keyRest(item.key, prefix) }));
  }

  /** Revokes a token and its descendants. Throws `not_found`. */
  async revokeToken(name: string, id: string): Promise<void> {
    const token = await this.token(name, id);
    if (token !== undefined) await this.#change(name, { success: deletionOf(name, token) });
    // Do this even if the record is gone, since an earlier revocation may have been interrupted.
    await revokeDescendants(this.deps, { name, kind: 'token', id });
    if (token === undefined)
      throw new CairnError(
        'not_found',
        `${name} has no token ${JSON.stringify(id)}; to revoke another account's token, name that account`,
      );
  }

  async #change(name: string, txn: Txn) {
    try {
      return await this.deps.kv.txn(txn);
    } finally {
      // Also after an error, since the transaction may still have committed.
      this.deps.onChange(name);
    }
  }

  async #required(name: string): Promise<Account> {
    const account = await this.get(name);
    if (account === undefined) throw new CairnError('not_found', `account ${JSON.stringify(name)} not found`);
    return account;
  }

  async #anotherAdmin(name: string): Promise<Account | undefined> {
    for (let after: string | undefined; ;) {
      const page: Account[] = await this.list({ after, limit: metadataLimits.kvPageCountMax });
      const found = page.find((account) => account.name !== name && account.roles.includes('admin'));
      if (found !== undefined || page.length < metadataLimits.kvPageCountMax) return found;
      after = page.at(-1)!.name;
    }
  }

  async #untilDone(attempt: () => Promise<boolean>): Promise<void> {
    for (let i = 0; i < accountChangeAttemptsCountMax; i++) if (await attempt()) return;
    throw new CairnError('conflict', 'too many concurrent changes to the account');
  }
}

function toAccount(item: KeyValue): Account {
  return { ...decodeRecord(accountRecord, item.value), name: keyRest(item.key, accountPrefix), item };
}

/** Deletes a token's record, and the link from its parent. */
function deletionOf(name: string, { id, parent }: LongLivedToken): KvOperation[] {
  const keys = [tokenKey(name, id), ...(parent ? [childKey(parent, name, id)] : [])];
  return keys.map((start) => ({ kind: 'delete', range: { start } }));
}

function lastAdmin(name: string): CairnError {
  return new CairnError('failed_precondition', `${name} is the last admin: add another admin first`);
}
