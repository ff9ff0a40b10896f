// Stores logins in the metadata, with refresh token rotation and reuse detection. Each use of a refresh token replaces
// it. Reuse of an older one means that it was copied, and the server cannot distinguish the owner from a thief, so it
// revokes the whole login.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { type Random, uniqueName } from '../../base/random.js';
import { prefixRange, unchanged } from '../../meta/keys.js';
import type { KvStore, Txn } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';
import { decodeRecord, encodeRecord, keyRest, type LoginRecord, loginKey, loginRecord } from './account-records.js';
import type { Account } from './account-store.js';
import { revokeDescendants } from './revoke-descendants.js';

/** Active logins per account. One more revokes the oldest. */
export const loginsPerAccountCountMax = 64;

export interface Login extends Omit<LoginRecord, 'version'> {
  readonly id: string;
}

export interface LoginStoreDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Called when a login may have ended, before the change is acknowledged. */
  readonly onChange: (name: string) => void;
}

export class LoginStore {
  constructor(private readonly deps: LoginStoreDeps) {}

  /** Starts a login, deleting expired ones and the oldest above the limit. Throws `conflict` if the account changed. */
  async begin(account: Account): Promise<Login> {
    const { kv, clock, random } = this.deps;
    const now = clock.now();
    const id = uniqueName(random);
    const record = { version: 1, turn: 0, createdAt: now, expiresAt: now + lifeMilliseconds } as const;
    const gone = superfluous(await this.#all(account.name), now);
    const { succeeded } = await kv.txn({
      compares: [unchanged(account.item.key, account.item)],
      success: [
        { kind: 'put', key: loginKey(account.name, id), value: encodeRecord(loginRecord, record) },
        ...gone.map((login) => ({ kind: 'delete', range: { start: loginKey(account.name, login.id) } }) as const),
      ],
    });
    if (gone.length > 0) this.deps.onChange(account.name);
    if (!succeeded) throw new CairnError('conflict', `account ${account.name} changed concurrently`);
    return { ...record, id };
  }

  /** Returns undefined if the login was revoked or has expired. */
  async get(name: string, id: string): Promise<Login | undefined> {
    const item = await this.deps.kv.get(loginKey(name, id));
    const login = item && decodeRecord(loginRecord, item.value);
    return login === undefined || login.expiresAt <= this.deps.clock.now() ? undefined : { ...login, id };
  }

  /** Rotates refresh token number `turn`. If it is not the latest, revokes the login and throws `unauthenticated`. */
  async advance(name: string, id: string, turn: number): Promise<Login> {
    const { kv, clock } = this.deps;
    const key = loginKey(name, id);
    const item = await kv.get(key);
    const login = item && decodeRecord(loginRecord, item.value);
    const now = clock.now();
    if (login === undefined || login.expiresAt <= now) throw new CairnError('unauthenticated', 'the login has ended');
    const next = { ...login, turn: turn + 1, expiresAt: now + lifeMilliseconds };
    const current = login.turn === turn;
    const { succeeded } = await this.#change(name, {
      // Two concurrent uses of one token also count as reuse.
      compares: current ? [unchanged(key, item)] : [],
      success: current
        ? [{ kind: 'put', key, value: encodeRecord(loginRecord, next) }]
        : [{ kind: 'delete', range: { start: key } }],
      failure: [{ kind: 'delete', range: { start: key } }],
    });
    if (current && succeeded) return { ...next, id };
    throw new CairnError('unauthenticated', 'the refresh token was already used, so the login has been revoked');
  }

  /** Revokes a login and its descendants. Returns whether the login existed. */
  async end(name: string, id: string): Promise<boolean> {
    const { results } = await this.#change(name, {
      success: [{ kind: 'delete', range: { start: loginKey(name, id) } }],
    });
    await revokeDescendants(this.deps, { name, kind: 'login', id });
    const [result] = results;
    return result?.kind === 'delete' && result.deleted > 0;
  }

  async #all(name: string): Promise<Login[]> {
    const prefix = loginKey(name);
    const items = await readRows(this.deps.kv, prefixRange(prefix), { limit: metadataLimits.kvOperationsCountMax - 1 });
    return items.map((item) => ({ ...decodeRecord(loginRecord, item.value), id: keyRest(item.key, prefix) }));
  }

  async #change(name: string, txn: Txn) {
    try {
      return await this.deps.kv.txn(txn);
    } finally {
      // Also after an error, since the transaction may still have committed.
      this.deps.onChange(name);
    }
  }
}

const lifeMilliseconds = accessLimits.refreshTokenSeconds * 1000;

/** The logins to delete before adding one: those that have expired, and the oldest of the rest above the limit. */
function superfluous(logins: readonly Login[], now: number): Login[] {
  const living = logins.filter(({ expiresAt }) => expiresAt > now).sort((a, b) => a.createdAt - b.createdAt);
  const beyond = Math.max(0, living.length - (loginsPerAccountCountMax - 1));
  return [...logins.filter(({ expiresAt }) => expiresAt <= now), ...living.slice(0, beyond)];
}
