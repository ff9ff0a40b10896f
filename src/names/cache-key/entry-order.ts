// Finds the newest cache entries with a prefix. Key records are stored in hash order, so each entry also has an empty
// metadata row under its name, whose revision orders the saves of all servers. A row is only a hint: it protects nothing,
// and the caller must look the key up. Each save checks a few rows, and deletes those of evicted or deleted entries.

import { keyText, prefixRange, textKey, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import type { CacheKeyName } from './cache-key.js';

const rowsPrefix = 'retain/entries/';
/** No name contains it, so a prefix never matches the entries of an inner namespace. */
const separator = '//';
/** The entries that a lookup tries for one prefix. */
const candidatesCountMax = 64;
/** The rows that a save checks. About one row in this many is then stale. */
const sweptRowsCount = 8;

export interface EntryOrderDeps {
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  /** Must throw if it cannot decide. */
  exists(name: CacheKeyName): Promise<boolean>;
}

export class EntryOrder {
  #sweptUntil: Uint8Array | undefined;

  constructor(private readonly deps: EntryOrderDeps) {}

  /** Call it after the key is written. */
  async add(name: CacheKeyName): Promise<void> {
    await this.deps.kv.txn({ success: [{ kind: 'put', key: keyOf(name), value: new Uint8Array(0) }] });
    // The entry is saved, and later saves return to these rows.
    await this.#sweep().catch(() => {});
  }

  /** Newest first. */
  async newest(prefix: CacheKeyName): Promise<CacheKeyName[]> {
    const newestOf = (rows: KeyValue[]) => rows.sort((a, b) => b.revision - a.revision).slice(0, candidatesCountMax);
    let rows: KeyValue[] = [];
    for await (const row of rowsIn(this.deps.kv, prefixRange(keyOf(prefix)))) {
      if (rows.push(row) === 2 * candidatesCountMax) rows = newestOf(rows);
    }
    return newestOf(rows).map(nameOf);
  }

  async #sweep(): Promise<void> {
    const { kv, exists } = this.deps;
    const page = await kv.range(prefixRange(textKey(rowsPrefix)), { after: this.#sweptUntil, limit: sweptRowsCount });
    this.#sweptUntil = page.more ? page.items.at(-1)?.key : undefined;
    const live = await Promise.all(page.items.map((row) => exists(nameOf(row))));
    const stale = page.items.filter((_, index) => !live[index]);
    if (stale.length === 0) return;
    await kv.txn({
      compares: stale.map((row) => unchanged(row.key, row)),
      success: stale.map(({ key }) => ({ kind: 'delete', range: { start: key } })),
    });
  }
}

function keyOf({ namespace, key }: CacheKeyName): Uint8Array {
  return textKey(rowsPrefix + namespace + separator + key);
}

function nameOf(row: KeyValue): CacheKeyName {
  const [namespace = '', key = ''] = keyText(row.key).slice(rowsPrefix.length).split(separator);
  return { namespace, key };
}
