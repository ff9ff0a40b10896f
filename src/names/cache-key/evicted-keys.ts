// Remembers the cache keys whose records were dropped after the eviction of their values, so that a later miss still has
// its cause. It takes a fixed amount of memory, which all threads share: two hash tables of 32-bit fingerprints. When the
// newer one is full, the older one is emptied and takes its place. Any thread reads; only the main thread writes.
// The keys whose uploads were refused have a table of their own: see `refused-keys.ts`.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import type { MissCause } from '../../base/names/miss-cause.js';
import { kib } from '../../base/units.js';
import { highKey, lowKey, shareWords } from '../../store/eviction/use-table.js';
import { RefusedKeys, shareRefusedKeys } from './refused-keys.js';
import { deletedKeyMilliseconds } from './stale-key-records.js';

/** Each table has a slot, of 4 bytes, for this much of the cache's size, within bounds that are powers of two. */
const cacheBytesPerSlot = 32 * kib;
const [slotsCountMin, slotsCountMax] = [2 ** 15, 2 ** 21];
const usedSlotsFractionMax = 0.75;

export interface SharedEvictedKeys {
  /** Whether a value that is gone was evicted. False for a tier, and for a server that is no cache. */
  readonly evicts: boolean;
  /** The Unix time in seconds since which the tables have every dropped key. */
  readonly since: Uint32Array<SharedArrayBuffer>;
  readonly tables: readonly Int32Array<SharedArrayBuffer>[];
  readonly refused: Int32Array<SharedArrayBuffer>;
}

/** What a restart keeps. Times are in Unix seconds. */
export interface SavedEvictedKeys {
  readonly since: number;
  /** When the newer table took its first key. */
  readonly newerSince: number;
  readonly newer: Int32Array;
  readonly older: Int32Array;
  readonly refused: Int32Array;
}

const [always, never] = [0, 2 ** 32 - 1];

/** `cacheBytesMax` is undefined unless the server evicts the values of keys. */
export function shareEvictedKeys(cacheBytesMax?: number): SharedEvictedKeys {
  const wanted = 2 ** Math.ceil(Math.log2((cacheBytesMax ?? 0) / cacheBytesPerSlot));
  const slotsCount = Math.min(slotsCountMax, Math.max(slotsCountMin, wanted));
  return {
    evicts: cacheBytesMax !== undefined,
    since: new Uint32Array(new SharedArrayBuffer(4)).fill(never),
    tables: [shareWords(slotsCount), shareWords(slotsCount)],
    refused: shareRefusedKeys(),
  };
}

export class EvictedKeys {
  readonly refused: RefusedKeys;
  /** The table that takes new keys, and when it took its first. */
  #newer = { index: 0, keysCount: 0, since: always };

  constructor(
    private readonly shared: SharedEvictedKeys,
    private readonly clock: Pick<Clock, 'now'>,
  ) {
    this.refused = new RefusedKeys(shared.refused, clock);
  }

  /** Declares that `add` gets every dropped key from now on. `isFirst` if none was dropped before. */
  start(isFirst: boolean): void {
    Atomics.store(this.shared.since, 0, isFirst ? always : this.#nowSeconds());
  }

  /** The tables are views, not copies. */
  save(): SavedEvictedKeys {
    const { since, tables, refused } = this.shared;
    const { index, since: newerSince } = this.#newer;
    return { since: Atomics.load(since, 0), newerSince, newer: tables[index]!, older: tables[1 - index]!, refused };
  }

  /**
   * Continues where `save` has ended, in place of `start`. No key may have been dropped in between. Returns false, and
   * changes nothing, if the tables are too large, as after the cache has shrunk.
   */
  resume({ since, newerSince, newer, older, refused }: SavedEvictedKeys): boolean {
    const { tables } = this.shared;
    const slotsCount = tables[0]!.length;
    const fits = (saved: Int32Array) => slotsCount % saved.length === 0 && saved.includes(0);
    if (!fits(newer) || !fits(older) || refused.length !== this.shared.refused.length) return false;
    // A fingerprint does not give its slot. But a probe in repetitions of a table passes the same values as in the table.
    for (const [index, saved] of [newer, older].entries()) {
      if (saved.some(Boolean)) for (let at = 0; at < slotsCount; at += saved.length) tables[index]!.set(saved, at);
    }
    const usedCount = newer.reduce((count, word) => count + Number(word !== 0), 0);
    this.#newer = { index: 0, keysCount: (usedCount * slotsCount) / newer.length, since: newerSince };
    this.shared.refused.set(refused);
    Atomics.store(this.shared.since, 0, since);
    return true;
  }

  #nowSeconds(): number {
    return Math.ceil(this.clock.now() / 1000);
  }

  /** The cause of a miss whose key has a record, but no value. */
  get causeOfLostValue(): MissCause {
    return this.shared.evicts ? 'evicted' : 'unknown';
  }

  /** The cause of a miss whose key has no record. Like a tombstone, a removal more than a week ago may be forgotten. */
  causeOfAbsence(recordKey: BlobHash): MissCause {
    const { tables, since } = this.shared;
    for (const table of tables) if (table[slotOf(table, recordKey)] !== 0) return this.causeOfLostValue;
    return 1000 * Atomics.load(since, 0) <= this.clock.now() - deletedKeyMilliseconds ? 'never_stored' : 'unknown';
  }

  /** `writtenAt` is the time of the dropped record. */
  add(recordKey: BlobHash, writtenAt = 0): void {
    const { tables, since } = this.shared;
    this.refused.onDropped(recordKey, writtenAt);
    if (this.#newer.keysCount >= usedSlotsFractionMax * tables[0]!.length) {
      Atomics.store(since, 0, Math.max(Atomics.load(since, 0), this.#newer.since));
      this.#newer = { index: 1 - this.#newer.index, keysCount: 0, since: this.#nowSeconds() };
      tables[this.#newer.index]!.fill(0);
    }
    const table = tables[this.#newer.index]!;
    const slot = slotOf(table, recordKey);
    if (table[slot] === 0) this.#newer.keysCount++;
    Atomics.store(table, slot, fingerprintOf(recordKey));
  }
}

const fingerprintOf = (recordKey: BlobHash) => highKey(recordKey) || 1;

/** Linear probing: the slot that has the key's fingerprint, or else the free one that would take it. */
function slotOf(table: Int32Array, recordKey: BlobHash): number {
  const [fingerprint, mask] = [fingerprintOf(recordKey), table.length - 1];
  let slot = lowKey(recordKey) & mask;
  while (table[slot] !== 0 && table[slot] !== fingerprint) slot = (slot + 1) & mask;
  return slot;
}
