// A compact multimap from hashes to root groups: about 18 or 30 bytes per entry, where a `Set` per group takes 100.
// Groups are numbered from 1. Retiring a group's number removes all its entries, and their slots are reclaimed when a
// shard fills up. The table has many shards so that each rehash is short.

import type { BlobHash } from '../../base/digest.js';
import { hashWord } from './hash-set.js';

const shardsCount = 256;
const slotsCountMin = 16;
const loadMax = 0.8;
const loadAfterGrowth = 0.6;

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

  add(hash: BlobHash, group: number): boolean {
    const words = this.#words;
    let at = this.#home(hashWord(hash, 4));
    for (; words[at] !== 0; at = this.#next(at)) if (words[at] === group && this.#isOf(hash, at)) return false;
    if (this.#taken + 1 > this.#slotsCount * loadMax) {
      this.#renew();
      return this.add(hash, group);
    }
    words[at] = group;
    for (let i = 0; i < this.#options.keptWords; i++) words[at + 1 + i] = hashWord(hash, 4 + 4 * i);
    this.#taken += 1;
    return true;
  }

  groupsOf(hash: BlobHash): number[] {
    const words = this.#words;
    const groups: number[] = [];
    for (let at = this.#home(hashWord(hash, 4)); words[at] !== 0; at = this.#next(at)) {
      if (this.#isOf(hash, at) && this.#options.isInUse(words[at]!)) groups.push(words[at]!);
    }
    return groups;
  }

  #home(first: number): number {
    return Math.floor((first / 2 ** 32) * this.#slotsCount) * this.#slotWords;
  }

  #next(at: number): number {
    const next = at + this.#slotWords;
    return next === this.#words.length ? 0 : next;
  }

  #isOf(hash: BlobHash, at: number): boolean {
    for (let i = 0; i < this.#options.keptWords; i++) {
      if (this.#words[at + 1 + i] !== hashWord(hash, 4 + 4 * i)) return false;
    }
    return true;
  }

  /** Rehashes: drops the entries of retired groups, and resizes the table. */
  #renew(): void {
    const old = this.#words;
    const kept: number[] = [];
    for (let from = 0; from < old.length; from += this.#slotWords) {
      if (old[from] !== 0 && this.#options.isInUse(old[from]!)) kept.push(from);
    }
    this.#taken = kept.length;
    this.#slotsCount = Math.max(slotsCountMin, Math.ceil((kept.length + 1) / loadAfterGrowth));
    this.#words = new Uint32Array(this.#slotsCount * this.#slotWords);
    for (const from of kept) {
      let at = this.#home(old[from + 1]!);
      while (this.#words[at] !== 0) at = this.#next(at);
      for (let i = 0; i < this.#slotWords; i++) this.#words[at + i] = old[from + i]!;
    }
  }
}
