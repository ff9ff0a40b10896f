// A compact multimap from hashes to root groups: about 16 or 26 bytes per entry, where a `Set` per group takes 100.
// Groups are numbered from 1. Retiring a group's number removes all its entries, and their slots are reclaimed when a
// shard fills up. The table has many shards so that each rehash is short.
//
// The entries of one hash share a probe sequence, so a blob that a million files contain would make `add` quadratic.
// After a few entries, the hash therefore gets a branch entry, and further groups go into a trie on the digits of their
// numbers. Each node of the trie replaces the first stored word with another key, and so has its own probe sequence.

import type { BlobHash } from '../../base/digest.js';
import type { NextFrame } from '../../lib/log/frame-file.js';
import { hashWord } from './hash-set.js';
import { allocateWords, freeWords } from './mapped-words.js';

const shardsCount = 256;
const slotsCountMin = 16;
const loadMax = 0.85;
const loadAfterGrowth = 0.72;
const groupsPerKeyMax = 8;
const digitBits = 2;
/** The group number of a branch entry. Such entries are never removed. */
const branch = 0xffffffff;

export interface HashGroupsOptions {
  /** 32-bit words stored per hash. With 2, false positives are very rare but can be forged; with 4 they cannot. */
  readonly keptWords: 2 | 4;
  /** Once false for a group, this must stay false. */
  readonly isInUse: (group: number) => boolean;
}

export class HashGroups {
  readonly #shards: Shard[];

  constructor(options: HashGroupsOptions) {
    this.#shards = Array.from({ length: shardsCount }, () => new Shard(options));
  }

  /** False if the group has the hash already. */
  add(hash: BlobHash, group: number): boolean {
    return this.#shards[hash[0]!]!.add(hash, group);
  }

  /** Omits retired groups. */
  groupsOf(hash: BlobHash): number[] {
    return this.#shards[hash[0]!]!.groupsOf(hash);
  }

  /** The number of slots that are taken. */
  get size(): number {
    return this.#shards.reduce((sum, shard) => sum + shard.size, 0);
  }

  get bytes(): number {
    return this.#shards.reduce((sum, shard) => sum + shard.encode().length, 0);
  }

  /** Yields the frames that `decode` reads. They are views of the table, not copies. */
  *encode(): Generator<Uint8Array> {
    for (const shard of this.#shards) yield shard.encode();
  }

  async decode(next: NextFrame): Promise<void> {
    for (const shard of this.#shards) shard.decode(await next());
  }
}

/** An open-addressing table. Each slot has a group number (0 if the slot is free) followed by words of the hash. */
class Shard {
  readonly #options: HashGroupsOptions;
  readonly #slotWords: number;
  #words: Uint32Array;
  #slotsCount = slotsCountMin;
  #taken = 0;

  constructor(options: HashGroupsOptions) {
    this.#options = options;
    this.#slotWords = 1 + options.keptWords;
    this.#words = new Uint32Array(slotsCountMin * this.#slotWords);
  }

  get size(): number {
    return this.#taken;
  }

  encode(): Uint8Array {
    return new Uint8Array(this.#words.buffer, 0, this.#words.byteLength);
  }

  decode(frame: Uint8Array): void {
    const words = new Uint32Array(frame.buffer, frame.byteOffset, frame.length / 4);
    let taken = 0;
    for (let at = 0; at < words.length; at += this.#slotWords) if (words[at] !== 0) taken++;
    this.#words = allocateWords(words.length);
    this.#words.set(words);
    this.#slotsCount = words.length / this.#slotWords;
    this.#taken = taken;
  }

  add(hash: BlobHash, group: number): boolean {
    for (let key = hashWord(hash, 4), shift = 0; ; shift += digitBits) {
      if (this.#taken + 1 > this.#slotsCount * loadMax) this.#renew();
      const words = this.#words;
      let at = this.#home(key);
      let groupsCount = 0;
      let hasBranch = false;
      for (; words[at] !== 0; at = this.#next(at)) {
        if (!this.#isOf(hash, key, at)) continue;
        if (words[at] === group) return false;
        if (words[at] === branch) hasBranch = true;
        else if (this.#options.isInUse(words[at]!)) groupsCount++;
      }
      if (shift === 32 || (!hasBranch && groupsCount < groupsPerKeyMax)) {
        this.#fill(at, hash, key, group);
        return true;
      }
      if (!hasBranch) this.#fill(at, hash, key, branch);
      key = childKey(key, (group >>> shift) % 2 ** digitBits);
    }
  }

  #fill(at: number, hash: BlobHash, key: number, group: number): void {
    this.#words[at] = group;
    this.#words[at + 1] = key;
    for (let i = 1; i < this.#options.keptWords; i++) this.#words[at + 1 + i] = hashWord(hash, 4 + 4 * i);
    this.#taken += 1;
  }

  groupsOf(hash: BlobHash): number[] {
    const groups: number[] = [];
    const first = hashWord(hash, 4);
    if (!this.#collect(hash, first, groups)) return groups;
    // Two nodes of the trie may have the same key.
    const seen = new Set([first]);
    const branches = [first];
    for (const parent of branches) {
      for (let digit = 0; digit < 2 ** digitBits; digit++) {
        const key = childKey(parent, digit);
        if (seen.size < seen.add(key).size && this.#collect(hash, key, groups)) branches.push(key);
      }
    }
    return groups;
  }

  /** Appends the groups under one key. Returns whether the key has a branch entry. */
  #collect(hash: BlobHash, key: number, groups: number[]): boolean {
    const words = this.#words;
    let hasBranch = false;
    for (let at = this.#home(key); words[at] !== 0; at = this.#next(at)) {
      if (!this.#isOf(hash, key, at)) continue;
      if (words[at] === branch) hasBranch = true;
      else if (this.#options.isInUse(words[at]!)) groups.push(words[at]!);
    }
    return hasBranch;
  }

  #home(first: number): number {
    return Math.floor((first / 2 ** 32) * this.#slotsCount) * this.#slotWords;
  }

  #next(at: number): number {
    const next = at + this.#slotWords;
    return next === this.#slotsCount * this.#slotWords ? 0 : next;
  }

  #isOf(hash: BlobHash, key: number, at: number): boolean {
    if (this.#words[at + 1] !== key) return false;
    for (let i = 1; i < this.#options.keptWords; i++) {
      if (this.#words[at + 1 + i] !== hashWord(hash, 4 + 4 * i)) return false;
    }
    return true;
  }

  /** Rehashes: drops the entries of retired groups, and resizes the table. */
  #renew(): void {
    const old = this.#words;
    for (let from = 0; from < old.length; from += this.#slotWords) {
      if (old[from] === 0 || old[from] === branch || this.#options.isInUse(old[from]!)) continue;
      old[from] = 0;
      this.#taken -= 1;
    }
    this.#slotsCount = Math.max(slotsCountMin, Math.ceil((this.#taken + 1) / loadAfterGrowth));
    this.#words = allocateWords(this.#slotsCount * this.#slotWords);
    for (let from = 0; from < old.length; from += this.#slotWords) {
      if (old[from] === 0) continue;
      let at = this.#home(old[from + 1]!);
      while (this.#words[at] !== 0) at = this.#next(at);
      for (let i = 0; i < this.#slotWords; i++) this.#words[at + i] = old[from + i]!;
    }
    freeWords(old);
  }
}

/** Two rounds of multiplicative hashing, by 2³² divided by the golden ratio. */
function childKey(key: number, digit: number): number {
  const mixed = Math.imul(key + digit + 1, 0x9e3779b9);
  return Math.imul(mixed ^ (mixed >>> 15), 0x9e3779b9) >>> 0;
}
