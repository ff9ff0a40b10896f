// A hash table of times by blob, in memory that all threads share. Entries are chained, never move, and are allocated
// from the start of their array, so the table takes physical memory only for the entries that it has had at one time.
//
// Any thread finds entries and raises their times without a lock. Adding one takes a mutex. Only the main thread
// removes entries, under the mutex and a seqlock: other threads repeat what they did during a removal (`consistently`).

import type { BlobHash } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import { raiseAt } from '../gc/shared-cells.js';

/** Entries in one chain. Further blobs share cells. */
const useChainLengthMax = 64;
/** How long a thread waits for the table's mutex. */
const useTableLockMilliseconds = 2000;

type Words = Int32Array<SharedArrayBuffer>;

export interface SharedUseTable {
  readonly state: Words;
  /** The first entry of each chain. The length is a power of two. */
  readonly chains: Words;
  /** Entries are numbered from 1; 0 stands for none. */
  readonly entries: Words;
  readonly flags: Uint8Array<SharedArrayBuffer>;
}

/** The words of an entry. The key is 64 bits of the hash. `leases.ts` defines the times. */
export const field = { low: 0, high: 1, next: 2, use: 3, lease: 4, write: 5 } as const;
type Field = (typeof field)[keyof typeof field];
const entryWords = 6;

export const flag = {
  allocated: 1,
  /** The durable record of idle leases may have the entry. */
  recorded: 2,
  /** The blob was uploaded as a value. */
  value: 4,
} as const;

const [mutexAt, sequenceAt, lastAt, freeAt, countAt] = [0, 1, 2, 3, 4];
const [unlocked, locked, awaited, stalled] = [0, 1, 2, 3];

const wordAt = (hash: BlobHash, at: number) =>
  hash[at]! | (hash[at + 1]! << 8) | (hash[at + 2]! << 16) | (hash[at + 3]! << 24);
export const lowKey = (hash: BlobHash): number => wordAt(hash, 9);
export const highKey = (hash: BlobHash): number => wordAt(hash, 13);

export const shareWords = (count: number): Words => new Int32Array(new SharedArrayBuffer(4 * count));

export function shareUseTable(chainsCount: number): SharedUseTable {
  const count = 1 + gcLimits.useEntriesPerChain * chainsCount;
  return {
    state: shareWords(countAt + 1),
    chains: shareWords(chainsCount),
    entries: shareWords(entryWords * count),
    flags: new Uint8Array(new SharedArrayBuffer(count)),
  };
}

export class UseTable {
  /** Stored, so that the compiler does not drop the reads of `prefetch`. */
  #touched = 0;

  constructor(private readonly shared: SharedUseTable) {}

  get count(): number {
    return Atomics.load(this.shared.state, countAt);
  }

  get capacity(): number {
    return this.shared.flags.length - 1;
  }

  /** The highest entry that was ever allocated. */
  get last(): number {
    return Atomics.load(this.shared.state, lastAt);
  }

  /** Repeats `work` until no removal has overlapped it. A discarded run may have raised the times of another blob. */
  consistently<T>(work: () => T): T {
    const { state } = this.shared;
    for (;;) {
      const sequence = Atomics.load(state, sequenceAt);
      if (sequence & 1) {
        Atomics.wait(state, sequenceAt, sequence);
        continue;
      }
      const result = work();
      // Also a memory barrier: a lookup that follows cannot be reordered before this read-modify-write.
      if (Atomics.add(state, sequenceAt, 0) === sequence) return result;
    }
  }

  find(low: number, high: number): number {
    const { chains, entries } = this.shared;
    let entry = Atomics.load(chains, low & (chains.length - 1));
    for (let left = useChainLengthMax; entry !== 0 && left > 0; left--) {
      const at = entryWords * entry;
      if (entries[at + field.low] === low && entries[at + field.high] === high) return entry;
      entry = entries[at + field.next]!;
    }
    return 0;
  }

  /** Reads the start of these keys' chains, so that the cache misses of the next calls of `find` overlap. */
  prefetch(lows: readonly number[]): void {
    const { chains, entries } = this.shared;
    const firsts = lows.map((low) => chains[low & (chains.length - 1)]!);
    for (const entry of firsts) this.#touched ^= entries[entryWords * entry]!;
  }

  /** A new entry starts with `lease`. Returns 0 if the table or the chain is full, or the mutex is stalled. */
  findOrAdd(low: number, high: number, lease: number): number {
    const found = this.find(low, high);
    if (found !== 0 || !this.#lock()) return found;
    const entry = this.find(low, high) || this.#add(low, high, lease);
    this.#unlock();
    return entry;
  }

  #add(low: number, high: number, lease: number): number {
    const { state, chains, entries, flags } = this.shared;
    const chain = low & (chains.length - 1);
    let length = 0;
    for (let each = chains[chain]!; each !== 0; each = entries[entryWords * each + field.next]!) length++;
    const entry = state[freeAt] || state[lastAt]! + 1;
    if (entry === flags.length || length === useChainLengthMax) return 0;
    const at = entryWords * entry;
    if (entry === state[freeAt]) state[freeAt] = entries[at + field.next]!;
    else state[lastAt] = entry;
    state[countAt]!++;
    entries[at + field.low] = low;
    entries[at + field.high] = high;
    entries[at + field.next] = chains[chain]!;
    entries[at + field.use] = 0;
    entries[at + field.lease] = lease;
    entries[at + field.write] = 0;
    Atomics.store(flags, entry, flag.allocated);
    Atomics.store(chains, chain, entry);
    return entry;
  }

  /** Main thread only. Removes the entries from `start` to before `end` that pass the test. Other threads wait. */
  remove(start: number, end: number, test: (entry: number) => boolean): void {
    if (!this.#lock()) return;
    const { state } = this.shared;
    Atomics.add(state, sequenceAt, 1);
    for (let entry = start; entry < end; entry++) {
      if (this.has(entry, flag.allocated) && test(entry)) this.#free(entry);
    }
    Atomics.add(state, sequenceAt, 1);
    Atomics.notify(state, sequenceAt);
    this.#unlock();
  }

  #free(entry: number): void {
    const { state, chains, entries, flags } = this.shared;
    let [links, at] = [chains, this.get(entry, field.low) & (chains.length - 1)];
    while (links[at] !== entry) [links, at] = [entries, entryWords * links[at]! + field.next];
    links[at] = this.get(entry, field.next);
    this.set(entry, field.next, state[freeAt]!);
    flags[entry] = 0;
    state[freeAt] = entry;
    state[countAt]!--;
  }

  /** A worker can die with the mutex. After one timeout, no thread waits for it until it is released. */
  #lock(): boolean {
    const { state } = this.shared;
    for (let taken = locked; ; taken = awaited) {
      const seen = Atomics.compareExchange(state, mutexAt, unlocked, taken);
      if (seen === unlocked || seen === stalled) return seen === unlocked;
      Atomics.compareExchange(state, mutexAt, locked, awaited);
      if (Atomics.wait(state, mutexAt, awaited, useTableLockMilliseconds) === 'timed-out') {
        Atomics.compareExchange(state, mutexAt, awaited, stalled);
      }
    }
  }

  #unlock(): void {
    const { state } = this.shared;
    if (Atomics.exchange(state, mutexAt, unlocked) !== locked) Atomics.notify(state, mutexAt);
  }

  get(entry: number, word: Field): number {
    return Atomics.load(this.shared.entries, entryWords * entry + word);
  }

  set(entry: number, word: Field, value: number): void {
    Atomics.store(this.shared.entries, entryWords * entry + word, value);
  }

  raise(entry: number, word: Field, value: number): void {
    raiseAt(this.shared.entries, entryWords * entry + word, value);
  }

  has(entry: number, bit: number): boolean {
    return (Atomics.load(this.shared.flags, entry) & bit) !== 0;
  }

  mark(entry: number, bit: number): void {
    Atomics.or(this.shared.flags, entry, bit);
  }

  unmark(entry: number, bit: number): void {
    Atomics.and(this.shared.flags, entry, ~bit);
  }
}
