// The in-memory hash table from blob hash to row, at about 60 bytes per blob. One thread writes it. Other threads read
// it through shared memory; see `table-view.ts`.
//
// It has 1024 shards, each an open-addressed array of 48-byte slots with linear probing and backward-shift deletion, so
// an empty slot always ends a search. Shards grow one at a time, by an eighth, which keeps the load factor between 0.75
// and 0.85 and each resize short. A shard grows within reserved address space, since V8 is very slow to free outgrown
// shared buffers.
//
// The slot comes from the LAST eight bytes of the hash, since all blobs of a node with few partitions share their first
// bits. These bytes are mixed with two secret odd multipliers, different in every store (vector multiply-shift,
// Dietzfelbinger 1996). Without the secret, an attacker could flood one shard or one run, since blobs that agree in 30
// or 40 of those bits are cheap to find. To collide under every secret, all 64 bits must agree.

import type { BlobHash } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';
import type { Random } from '../../../base/random.js';
import {
  type BlobRow,
  copySlot,
  findSlot,
  hasFlags,
  hashWords,
  homeOf,
  isIntactLarge,
  isUsed,
  lowWord,
  mixHash,
  nextSlot,
  readHash,
  readRow,
  readSize,
  segmentWord,
  shardCount,
  shardOfMix,
  sizeEnd,
  slotBytes,
  touchSlots,
  uint32End,
  wordsPerSlot,
  writeRow,
} from './table-slot.js';

export type { BlobRow } from './table-slot.js';

/** Slots as 32-bit words in the machine's byte order. */
export type ShardWords = Uint32Array<SharedArrayBuffer>;

/** Two odd 32-bit numbers. */
export type TableSecret = readonly [number, number];

const loadMax = 0.85;
const growthFactor = 1.125;
/** Address space reserved for a shard, as a multiple of its initial size. Memory is committed as it grows. */
const reservationFactor = 16;
/**
 * A shard up to this size grows within an ordinary buffer. A reservation takes two memory mappings, of which Linux allows a
 * process 65,530: the tables of 32 stores.
 */
const smallShardBytes = 4096;
const loadMin = 0.4;
const loadAfterShrink = 0.8;
/** Steps of the golden ratio spread evenly: any 2n of them in a row visit each of n slots. */
const evictionStep = (Math.sqrt(5) - 1) / 2;

/** The control words that readers in other threads check for each shard. */
export const controlWordsPerShard = 3;
/** The seqlock's sequence number: odd while a change is in progress. */
export const sequenceWord = 0;
/** The number of slots. */
export const capacityWord = 1;
/** Incremented when the shard moves to another buffer. */
export const bufferWord = 2;
/** After the words of all shards: not zero if blobs may exist that are not in the table. */
export const partialWord: number = controlWordsPerShard * shardCount;

/** What another thread needs to read the table. */
export interface SharedTable {
  readonly secret: TableSecret;
  readonly control: Int32Array<SharedArrayBuffer>;
  /** For each shard, its buffer and that buffer's number. */
  readonly buffers: readonly ShardBuffer[];
}

export interface ShardBuffer {
  readonly buffer: SharedArrayBuffer;
  readonly number: number;
}

const noWords: ShardWords = new Uint32Array(new SharedArrayBuffer(0));

/** Searches that are prepared together. More would push the first ones out of the processor's nearest caches. */
const prefetchedCount = 64;

export class BlobTable {
  readonly secret: TableSecret;
  readonly #multiplierA: number;
  readonly #multiplierB: number;
  readonly #shards: ShardWords[] = Array.from({ length: shardCount }, () => noWords);
  readonly #used = new Uint32Array(shardCount);
  readonly #control = new Int32Array(new SharedArrayBuffer(4 * (partialWord + 1)));
  readonly #onMoves = new Set<(shard: number, moved: ShardBuffer) => void>();
  /** The slot that eviction tried last, as a fraction of its shard. */
  #evictionPoint = 0;
  #scratch = new Uint32Array(0);
  #touched = 0;
  #count = 0;
  #bytes = 0;
  #byteLength = 0;

  constructor(secret: TableSecret) {
    assert(
      secret.every((multiplier) => multiplier % 2 === 1 && multiplier < uint32End),
      'a table secret is two odd 32-bit numbers',
    );
    this.secret = secret;
    this.#multiplierA = secret[0];
    this.#multiplierB = secret[1];
  }

  static create(random: Random): BlobTable {
    const bytes = random.bytes(8);
    return new BlobTable([(lowWord(bytes, 0) | 1) >>> 0, (lowWord(bytes, 4) | 1) >>> 0]);
  }

  get count(): number {
    return this.#count;
  }

  /** Sum of the blobs' sizes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Memory held, in bytes. */
  get byteLength(): number {
    return this.#byteLength;
  }

  /** Shares the table with another thread, which must be notified of every later shard move. */
  share(onMove: (shard: number, moved: ShardBuffer) => void): SharedTable {
    this.#onMoves.add(onMove);
    const buffers = this.#shards.map((_words, shard) => this.#bufferOf(shard));
    return { secret: this.secret, control: this.#control, buffers };
  }

  /** Stops calling a function that was given to `share`. */
  unshare(onMove: (shard: number, moved: ShardBuffer) => void): void {
    this.#onMoves.delete(onMove);
  }

  #bufferOf(shard: number): ShardBuffer {
    return { buffer: this.#shards[shard]!.buffer, number: this.#control[controlWordsPerShard * shard + bufferWord]! };
  }

  /** Called before and after each change to a shard, so that concurrent readers detect it and retry. */
  #markChanged(shard: number): void {
    Atomics.add(this.#control, controlWordsPerShard * shard + sequenceWord, 1);
  }

  get(hash: BlobHash): BlobRow | undefined {
    const mixed = this.#mix(hash);
    const words = this.#shards[shardOfMix(mixed)]!;
    const at = findSlot(words, mixed, hash);
    return at < 0 ? undefined : readRow(words, at);
  }

  /** The size of a blob, −1 if it has no row. Allocates nothing. */
  sizeOf(hash: BlobHash): number {
    const mixed = this.#mix(hash);
    const words = this.#shards[shardOfMix(mixed)]!;
    const at = findSlot(words, mixed, hash);
    return at < 0 ? -1 : readSize(words, at);
  }

  /** Prepares the lookups of these hashes: see `touchSlots`. */
  prefetch(hashes: readonly BlobHash[]): void {
    this.#touch(this.#mixAll(hashes), 0, hashes.length);
  }

  #mixAll(hashes: readonly BlobHash[]): Uint32Array {
    const mixed = new Uint32Array(hashes.length);
    for (let i = 0; i < hashes.length; i++) mixed[i] = this.#mix(hashes[i]!);
    return mixed;
  }

  #touch(mixed: Uint32Array, start: number, end: number): void {
    let touched = 0;
    for (let i = start; i < end; i++) touched |= touchSlots(this.#shards[shardOfMix(mixed[i]!)]!, mixed[i]!);
    this.#touched ^= touched;
  }

  /** The sizes of many blobs, in order; −1 for each that is absent or has a `hidden` flag. */
  sizesOf(hashes: readonly BlobHash[], hidden: number): number[] {
    const count = hashes.length;
    const mixed = this.#mixAll(hashes);
    const sizes = new Array<number>(count);
    for (let i = 0; i < count; i++) {
      if (i % prefetchedCount === 0) this.#touch(mixed, i, Math.min(count, i + prefetchedCount));
      const words = this.#shards[shardOfMix(mixed[i]!)]!;
      const at = findSlot(words, mixed[i]!, hashes[i]!);
      sizes[i] = at < 0 || hasFlags(words, at, hidden) ? -1 : readSize(words, at);
    }
    return sizes;
  }

  /** Adds a row, or replaces the one the hash has. */
  set(hash: BlobHash, row: BlobRow): void {
    assert(
      Number.isInteger(row.size) && row.size >= 0 && row.size < sizeEnd,
      `size ${row.size} does not fit in 41 bits`,
    );
    assert(
      isUint32(row.segment) && isUint32(row.offset),
      `location ${row.segment}:${row.offset} does not fit in 32 bits`,
    );
    const mixed = this.#mix(hash);
    const shard = shardOfMix(mixed);
    this.#markChanged(shard);
    this.#put(shard, mixed, hash, row);
    this.#markChanged(shard);
  }

  #put(shard: number, mixed: number, hash: BlobHash, row: BlobRow): void {
    let words = this.#shards[shard]!;
    let at = findSlot(words, mixed, hash);
    if (at >= 0) {
      this.#bytes += row.size - readSize(words, at);
    } else {
      if ((this.#used[shard]! + 1) * wordsPerSlot > words.length * loadMax) {
        words = this.#resize(shard, grownCapacity(shard, words.length / wordsPerSlot));
        at = findSlot(words, mixed, hash);
      }
      at = ~at;
      for (let i = 0; i < hashWords; i++) words[at + i] = lowWord(hash, 4 * i);
      this.#used[shard]! += 1;
      this.#count += 1;
      this.#bytes += row.size;
    }
    writeRow(words, at, row);
  }

  /** Returns whether the hash had a row. */
  delete(hash: BlobHash): boolean {
    const mixed = this.#mix(hash);
    const shard = shardOfMix(mixed);
    const at = findSlot(this.#shards[shard]!, mixed, hash);
    if (at < 0) return false;
    this.#deleteAt(shard, at);
    return true;
  }

  #deleteAt(shard: number, at: number): void {
    this.#markChanged(shard);
    this.#take(shard, this.#shards[shard]!, at);
    this.#markChanged(shard);
  }

  #take(shard: number, words: ShardWords, at: number): void {
    this.#bytes -= readSize(words, at);
    this.#count -= 1;
    this.#used[shard]! -= 1;
    this.#shiftBack(words, at);
    const capacity = words.length / wordsPerSlot;
    if (this.#used[shard]! < capacity * loadMin && capacity > firstCapacity(shard)) {
      this.#resize(shard, Math.max(firstCapacity(shard), Math.ceil(this.#used[shard]! / loadAfterShrink)));
    }
  }

  /** Marks the table as partial: from now on, a miss in another thread does not prove that a blob is absent. */
  becomePartial(): void {
    Atomics.store(this.#control, partialWord, 1);
  }

  /**
   * Evicts some row of a shard that `isEvictable` allows. Returns false if it finds none. Evictions must spread over the
   * shard as inserts do: a scan in slot order would empty one part, while the rest fills up into one long run.
   */
  dropOne(shard: number, isEvictable: (hash: BlobHash) => boolean): boolean {
    const words = this.#shards[shard]!;
    const slotCount = words.length / wordsPerSlot;
    for (let tried = 0; tried < 2 * slotCount; tried++) {
      this.#evictionPoint = (this.#evictionPoint + evictionStep) % 1;
      const at = Math.floor(this.#evictionPoint * slotCount) * wordsPerSlot;
      if (isUsed(words, at) && isEvictable(readHash(words, at))) {
        this.#deleteAt(shard, at);
        return true;
      }
    }
    return false;
  }

  countIn(shard: number): number {
    return this.#used[shard]!;
  }

  shardOf(hash: BlobHash): number {
    return shardOfMix(this.#mix(hash));
  }

  /** Visits every row, in no order. The visitor must not change the table. */
  forEach(visit: (hash: BlobHash, row: BlobRow) => void): void {
    for (let shard = 0; shard < shardCount; shard++) {
      const words = this.#shards[shard]!;
      for (let at = 0; at < words.length; at += wordsPerSlot) {
        if (isUsed(words, at)) visit(readHash(words, at), readRow(words, at));
      }
    }
  }

  /** Up to `count` large blobs that are not known to be damaged. The table's order makes them a random sample. */
  sampleLarge(count: number): { readonly hash: BlobHash; readonly row: BlobRow }[] {
    const found = [];
    for (const words of this.#shards) {
      for (let at = 0; at < words.length && found.length < count; at += wordsPerSlot) {
        if (isUsed(words, at) && isIntactLarge(words, at))
          found.push({ hash: readHash(words, at), row: readRow(words, at) });
      }
    }
    return found;
  }

  /** The hashes of one shard whose rows point into a segment for which `isOne` is true. */
  hashesInto(shard: number, isOne: (segment: number) => boolean): BlobHash[] {
    const words = this.#shards[shard]!;
    const found: BlobHash[] = [];
    let lastSegment = -1;
    let isMatch = false;
    for (let at = 0; at < words.length; at += wordsPerSlot) {
      if (!isUsed(words, at)) continue;
      const segment = words[at + segmentWord]!;
      if (segment !== lastSegment) isMatch = isOne(segment);
      lastSegment = segment;
      if (isMatch) found.push(readHash(words, at));
    }
    return found;
  }

  /** All used slots, concatenated, in the format that `decodeSlots` reads. */
  usedSlots(): Uint8Array {
    const slots = new Uint32Array(this.#count * wordsPerSlot);
    let to = 0;
    for (const words of this.#shards) {
      for (let at = 0; at < words.length; at += wordsPerSlot) {
        if (!isUsed(words, at)) continue;
        copySlot(words, at, slots, to);
        to += wordsPerSlot;
      }
    }
    return new Uint8Array(slots.buffer);
  }

  /** A view of one shard's slots. Read it before yielding, since the next change may move them. */
  shardWords(shard: number): ShardWords {
    return this.#shards[shard]!;
  }

  /**
   * Fills an empty shard with a copy of the `shardWords` of a table with the same secret. Returns false, and changes
   * nothing, if the slots violate the probing invariants.
   */
  adoptShard(shard: number, slots: Uint32Array): boolean {
    assert(this.#used[shard] === 0, 'only an empty shard is filled');
    const found = this.#checkShard(shard, slots);
    if (found === undefined) return false;
    if (slots.length === 0) return true;
    const words = newShard(slots.length / wordsPerSlot);
    words.set(slots);
    this.#markChanged(shard);
    this.#replaceShard(shard, words);
    this.#markChanged(shard);
    this.#used[shard] = found.used;
    this.#count += found.used;
    this.#bytes += found.bytes;
    return true;
  }

  #mix(hash: Uint8Array): number {
    return mixHash(hash, this.#multiplierA, this.#multiplierB);
  }

  #mixOfSlot(words: Uint32Array, at: number): number {
    return (Math.imul(words[at + 6]!, this.#multiplierA) + Math.imul(words[at + 7]!, this.#multiplierB)) >>> 0;
  }

  /** Resizes a shard. Home slots are monotonic in the mixed hash, so rehashing is nearly sequential. */
  #resize(shard: number, capacity: number): ShardWords {
    const old = this.#shards[shard]!;
    let words: ShardWords;
    let source: Uint32Array = old;
    const byteLength = capacity * slotBytes;
    if (byteLength > old.byteLength && byteLength <= old.buffer.maxByteLength) {
      if (this.#scratch.length < old.length) this.#scratch = new Uint32Array(2 * old.length);
      source = this.#scratch;
      source.set(old);
      old.fill(0);
      if (old.buffer.growable) old.buffer.grow(byteLength);
      words = new Uint32Array(old.buffer, 0, capacity * wordsPerSlot);
    } else {
      words = newShard(capacity);
    }
    for (let from = 0; from < old.length; from += wordsPerSlot) {
      if (!isUsed(source, from)) continue;
      let to = homeOf(words, this.#mixOfSlot(source, from));
      while (isUsed(words, to)) to = nextSlot(words, to);
      copySlot(source, from, words, to);
    }
    this.#replaceShard(shard, words);
    return words;
  }

  #replaceShard(shard: number, words: ShardWords): void {
    const old = this.#shards[shard]!;
    this.#byteLength += words.byteLength - old.byteLength;
    this.#shards[shard] = words;
    const control = controlWordsPerShard * shard;
    Atomics.store(this.#control, control + capacityWord, words.length / wordsPerSlot);
    if (words.buffer === old.buffer) return;
    Atomics.add(this.#control, control + bufferWord, 1);
    for (const onMove of this.#onMoves) onMove(shard, this.#bufferOf(shard));
  }

  /** Backward-shift deletion: empties a slot, and moves up the rows that the gap would make unreachable. */
  #shiftBack(words: ShardWords, emptied: number): void {
    let hole = emptied;
    for (let at = nextSlot(words, hole); isUsed(words, at); at = nextSlot(words, at)) {
      const home = homeOf(words, this.#mixOfSlot(words, at));
      const reachable = hole < at ? hole < home && home <= at : hole < home || home <= at;
      if (reachable) continue;
      copySlot(words, at, words, hole);
      hole = at;
    }
    words.fill(0, hole, hole + wordsPerSlot);
  }

  #checkShard(shard: number, words: Uint32Array): { used: number; bytes: number } | undefined {
    const capacity = words.length / wordsPerSlot;
    let run = 0;
    while (run < capacity && isUsed(words, (capacity - 1 - run) * wordsPerSlot)) run += 1;
    let used = 0;
    let bytes = 0;
    for (let at = 0; at < words.length; at += wordsPerSlot) {
      if (!isUsed(words, at)) {
        run = 0;
        continue;
      }
      const mixed = this.#mixOfSlot(words, at);
      const distance = (at - homeOf(words, mixed) + words.length) % words.length;
      if (shardOfMix(mixed) !== shard || distance > run * wordsPerSlot) return undefined;
      run += 1;
      used += 1;
      bytes += readSize(words, at);
    }
    const endsEverySearch = capacity === 0 || used < capacity;
    return endsEverySearch ? { used, bytes } : undefined;
  }
}

function newShard(capacity: number): ShardWords {
  const byteLength = capacity * slotBytes;
  const buffer =
    byteLength <= smallShardBytes
      ? new SharedArrayBuffer(smallShardBytes)
      : new SharedArrayBuffer(byteLength, { maxByteLength: byteLength * reservationFactor });
  return new Uint32Array(buffer, 0, capacity * wordsPerSlot);
}

/** Shards start at eight different sizes, so that they do not all grow at the same time. */
function firstCapacity(shard: number): number {
  return 8 + (shard % 8);
}

function grownCapacity(shard: number, capacity: number): number {
  return capacity === 0 ? firstCapacity(shard) : Math.max(capacity + 8, Math.floor(capacity * growthFactor));
}

function isUint32(value: number): boolean {
  return value >>> 0 === value;
}
