// Reads a blob table while another thread changes it, using a seqlock: each shard's sequence number is odd during a
// change and different afterwards. A search is valid only if the number was even before it and the same after it;
// otherwise it is retried.
//
// Slots are read without atomic operations, so these reads must not be reordered around the two loads of the number. V8
// moves no read across an atomic operation, and x86 none across an atomic load. On other processors the second load is
// an atomic read-modify-write, which no earlier read can pass (Boehm 2012, "Can seqlocks get along with programming
// language memory models?"). Atomic reads of every word would be as safe, but much slower, since V8 calls a function
// for each.
//
// A view never blocks. If a shard keeps changing, or has moved to a buffer that the view does not have yet, the result
// is `unknown`, and the caller must ask the writer's thread.

import type { BlobHash } from '../../../base/digest.js';
import {
  bufferWord,
  capacityWord,
  controlWordsPerShard,
  partialWord,
  type ShardBuffer,
  type SharedTable,
  sequenceWord,
} from './blob-table.js';
import {
  type BlobRow,
  findSlot,
  hasFlags,
  mixHash,
  readRow,
  readSize,
  shardOfMix,
  touchSlots,
  wordsPerSlot,
} from './table-slot.js';

/** The number of attempts before the result is `unknown`. */
const attemptsMax = 16;
const keepsReadsInOrder = process.arch === 'x64' || process.arch === 'ia32';
type Words = Uint32Array<SharedArrayBuffer>;

const noWords: Words = new Uint32Array(new SharedArrayBuffer(0));

/** The second load of a sequence number. */
export function loadAfterReads(words: Int32Array, at: number): number {
  return keepsReadsInOrder ? Atomics.load(words, at) : Atomics.add(words, at, 0);
}

export class TableView {
  readonly #table: SharedTable;
  readonly #buffers: ShardBuffer[];
  /** Each shard's slots, as of the last lookup. */
  readonly #words: Words[];
  /** Each shard's sequence number at that lookup. */
  readonly #sequences: Int32Array;
  #touched = 0;

  constructor(table: SharedTable) {
    this.#table = table;
    this.#buffers = [...table.buffers];
    this.#words = this.#buffers.map(() => noWords);
    this.#sequences = new Int32Array(this.#buffers.length).fill(-1);
  }

  /** Must be called for every shard that moves after the table was shared. */
  moved(shard: number, to: ShardBuffer): void {
    this.#buffers[shard] = to;
    this.#words[shard] = noWords;
    this.#sequences[shard] = -1;
  }

  /** The blob's row; undefined if there is none; `unknown` if only the writer's thread can decide. */
  find(hash: BlobHash): BlobRow | undefined | 'unknown' {
    return this.#read(this.#mix(hash), hash, findRow);
  }

  /** Like `find`, for many sizes. A blob with a `hidden` flag counts as absent. */
  sizesOf(hashes: readonly BlobHash[], hidden: number): (number | undefined | 'unknown')[] {
    this.prefetch(hashes);
    const findSize = (words: Words, mixed: number, hash: BlobHash): number | undefined => {
      const at = findSlot(words, mixed, hash);
      return at < 0 || hasFlags(words, at, hidden) ? undefined : readSize(words, at);
    };
    return hashes.map((hash) => this.#read(this.#mix(hash), hash, findSize));
  }

  /** Prepares the lookups of these hashes: see `touchSlots`. */
  prefetch(hashes: readonly BlobHash[]): void {
    let touched = 0;
    for (const hash of hashes) {
      const mixed = this.#mix(hash);
      touched |= touchSlots(this.#words[shardOfMix(mixed)]!, mixed);
    }
    this.#touched ^= touched;
  }

  #mix(hash: BlobHash): number {
    const { secret } = this.#table;
    return mixHash(hash, secret[0], secret[1]);
  }

  /** The result of a search in the blob's shard during which the shard did not change. */
  #read<T>(
    mixed: number,
    hash: BlobHash,
    search: (words: Words, mixed: number, hash: BlobHash) => T | undefined,
  ): T | undefined | 'unknown' {
    const { control } = this.#table;
    const shard = shardOfMix(mixed);
    const sequenceAt = controlWordsPerShard * shard + sequenceWord;
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const before = Atomics.load(control, sequenceAt);
      if ((before & 1) !== 0) continue;
      const words = this.#sequences[shard] === before ? this.#words[shard]! : this.#wordsOf(shard, before);
      if (words === undefined) return 'unknown';
      const found = search(words, mixed, hash);
      if (loadAfterReads(control, sequenceAt) !== before) continue;
      return found === undefined && Atomics.load(control, partialWord) !== 0 ? 'unknown' : found;
    }
    return 'unknown';
  }

  /** The slots of a shard whose sequence number was just read. Undefined if the view does not have their buffer yet. */
  #wordsOf(shard: number, sequence: number): Words | undefined {
    const { control } = this.#table;
    const base = controlWordsPerShard * shard;
    const { buffer, number } = this.#buffers[shard]!;
    if (Atomics.load(control, base + bufferWord) !== number) return undefined;
    const length = Atomics.load(control, base + capacityWord) * wordsPerSlot;
    let words = this.#words[shard]!;
    if (words.length !== length) {
      if (4 * length > buffer.byteLength) return undefined;
      words = new Uint32Array(buffer, 0, length);
      this.#words[shard] = words;
    }
    if (Atomics.load(control, base + sequenceWord) === sequence) this.#sequences[shard] = sequence;
    return words;
  }
}

function findRow(words: Words, mixed: number, hash: BlobHash): BlobRow | undefined {
  const at = findSlot(words, mixed, hash);
  return at < 0 ? undefined : readRow(words, at);
}
