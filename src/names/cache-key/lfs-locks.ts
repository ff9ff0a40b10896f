// The file locks of git-lfs (docs/reference/formats.md, "git-lfs in the metadata"): one row per repository and path.
// Each change is one conditional transaction, so a path has at most one lock, whichever servers receive the requests.

import { createHash } from 'node:crypto';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { rowCost, type WriteRules } from '../../base/names/namespace.js';
import { type Random, uniqueName } from '../../base/random.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { absent, prefixRange, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';

export interface LfsLock {
  readonly repository: string;
  readonly path: string;
  /** The hash of the path, which locates the row, and random digits, which distinguish successive locks of a path. */
  readonly id: string;
  /** The account; empty if the server had no accounts. */
  readonly owner: string;
  /** Milliseconds since the Unix epoch. */
  readonly lockedAt: number;
}

export interface LfsLockPage {
  readonly locks: readonly LfsLock[];
  /** Undefined on the last page. */
  readonly nextCursor?: string | undefined;
}

export interface LfsLocksDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly rules: WriteRules;
}

export const lfsLockPrefix = 'lfs-lock/';

const hashDigits = 32;
const hashOf = (text: string) => createHash('sha256').update(text).digest('hex').slice(0, hashDigits);
const pathHashIn = (id: string) => id.slice(0, hashDigits);
const keyOf = (repository: string, pathHash: string) => textKey(`${lfsLockPrefix}${hashOf(repository)}/${pathHash}`);

export function decodeLfsLock(value: Uint8Array): LfsLock {
  return decodeJsonRow(value) as LfsLock;
}

export class LfsLocks {
  constructor(private readonly deps: LfsLocksDeps) {}

  /** Durably locks the path unless it is locked already. Returns the lock that the path has afterwards. */
  async lock(repository: string, path: string, owner: string): Promise<{ lock: LfsLock; isNew: boolean }> {
    const { kv, clock, random } = this.deps;
    // A full quota must not hide the conflict.
    const held = await this.ofPath(repository, path);
    if (held !== undefined) return { lock: held, isNew: false };
    const key = keyOf(repository, hashOf(path));
    const id = hashOf(path) + uniqueName(random).slice(0, 8);
    const lock: LfsLock = { repository, path, id, owner, lockedAt: clock.now() };
    const { results } = await this.deps.rules.charge(repository, rowCost(0), () =>
      kv.txn({
        compares: [absent(key)],
        success: [{ kind: 'put', key, value: encodeJsonRow(lock) }],
        failure: [{ kind: 'range', range: { start: key } }],
      }),
    );
    const existing = results[0]?.kind === 'range' ? results[0].items[0] : undefined;
    return existing === undefined ? { lock, isNew: true } : { lock: decodeLfsLock(existing.value), isNew: false };
  }

  async ofPath(repository: string, path: string): Promise<LfsLock | undefined> {
    const row = await this.deps.kv.get(keyOf(repository, hashOf(path)));
    return row && decodeLfsLock(row.value);
  }

  async withId(repository: string, id: string): Promise<LfsLock | undefined> {
    const row = await this.deps.kv.get(keyOf(repository, pathHashIn(id)));
    const lock = row && decodeLfsLock(row.value);
    return lock?.id === id ? lock : undefined;
  }

  /** Lists in an arbitrary but stable order. Throws `invalid_argument` for a cursor that no page has returned. */
  async list(repository: string, limit: number, cursor?: string): Promise<LfsLockPage> {
    if (cursor !== undefined && !/^[0-9a-f]{32}$/.test(cursor)) {
      throw new CairnError('invalid_argument', 'cursor must be the next_cursor of an earlier response');
    }
    const after = cursor === undefined ? undefined : keyOf(repository, cursor);
    const { items, more } = await this.deps.kv.range(prefixRange(keyOf(repository, '')), { limit, after });
    const locks = items.map(({ value }) => decodeLfsLock(value));
    return { locks, nextCursor: more ? pathHashIn(locks.at(-1)!.id) : undefined };
  }

  /** Returns false if the lock is gone already. A later lock of the same path stays. */
  async unlock(lock: LfsLock): Promise<boolean> {
    const key = keyOf(lock.repository, pathHashIn(lock.id));
    const row = await this.deps.kv.get(key);
    if (row === undefined || decodeLfsLock(row.value).id !== lock.id) return false;
    const { succeeded } = await this.deps.kv.txn({
      compares: [{ key, target: 'revision', is: '=', value: row.revision }],
      success: [{ kind: 'delete', range: { start: key } }],
    });
    return succeeded;
  }
}
