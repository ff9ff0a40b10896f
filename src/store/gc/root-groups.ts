// The table of root groups: roots whose keys share a prefix. A store with a million files has 650,000 groups, and V8
// lets its heap grow to four times the live objects, so groups are rows in blocks of columns outside the heap.
// A group is identified by its number, which starts at 1 and is never reused.

import { hash } from 'node:crypto';
import { type BlobHash, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { NextFrame } from '../../lib/log/frame-file.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { HashGroups } from './hash-groups.js';
import type { RootKind } from './root.js';

const groupsPerBlock = 64;
const blocksPerFrame = 64;
/** Numbers are stored in 32 bits. A table that has used half of them is not decoded, so that numbering starts over. */
const decodedNumberMax = 2 ** 31;
const states = { dropped: 0, exact: 1, hasLostRoot: 2 } as const;

/** Groups with consecutive numbers. It is freed when all of them are dropped. */
interface Block {
  readonly states: Uint8Array;
  /** Indexes into the table's kinds. */
  readonly kinds: Uint16Array;
  /** The concatenated prefixes in UTF-8, and the offset at which each ends. */
  prefixes: Buffer;
  readonly ends: Uint32Array;
  /** An upper bound of each group's roots: the times that one was marked, less the known deletions. */
  readonly rootCounts: Uint32Array;
}

/** A block's index, and its columns. Kinds are indexes. */
type BlockJson = [index: number, states: number[], kinds: number[], prefixes: string, ends: number[], counts: number[]];

/** Counts the roots that remain of those that were marked, to find deleted ones without the metadata's history. */
export interface Census {
  /** Returns false if the group now has more roots than were marked, so that the marks cannot be trusted. */
  count(group: number): boolean;
  /** Records a lost root in each group that has fewer. */
  end(): void;
}

export class RootGroups {
  readonly #blocks = new Map<number, Block>();
  readonly #byPrefix = new HashGroups({ keptWords: 2, isInUse: (group) => this.has(group) });
  readonly #kinds: RootKind[] = [];
  #lastNumber = 0;
  #hasDropped = false;
  /** Scans visit the roots of a group one after the other. */
  #lastHashed: { readonly prefix: string; readonly hash: BlobHash } | undefined;

  /** Creates a group that `find` does not return until it is passed to `keep`. */
  begin(kind: RootKind, prefix: string): number {
    const group = ++this.#lastNumber;
    const block = this.#blockOf(group) ?? emptyBlock();
    this.#blocks.set(blockIndex(group), block);
    const row = group % groupsPerBlock;
    block.states[row] = states.exact;
    if (!this.#kinds.includes(kind)) this.#kinds.push(kind);
    block.kinds[row] = this.#kinds.indexOf(kind);
    appendPrefix(block, row, prefix);
    return group;
  }

  /** The caller must first drop any other kept group with the same prefix. */
  keep(group: number): void {
    this.#byPrefix.add(this.#hashOf(this.prefixOf(group)), group);
  }

  drop(group: number): void {
    this.#hasDropped = true;
    const block = this.#blockOf(group)!;
    block.states[group % groupsPerBlock] = states.dropped;
    if (block.states.every((state) => state === states.dropped)) this.#blocks.delete(blockIndex(group));
  }

  find(prefix: string): number | undefined {
    return this.#byPrefix.groupsOf(this.#hashOf(prefix)).find((group) => this.prefixOf(group) === prefix);
  }

  /** Whether a group that `begin` returned has not been dropped. The other methods require that. */
  has(group: number): boolean {
    return !this.#hasDropped || this.#stateOf(group) !== states.dropped;
  }

  kindOf(group: number): RootKind {
    return this.#kinds[this.#blockOf(group)!.kinds[group % groupsPerBlock]!]!;
  }

  prefixOf(group: number): string {
    const { prefixes, ends } = this.#blockOf(group)!;
    const row = group % groupsPerBlock;
    return prefixes.toString('utf8', row === 0 ? 0 : ends[row - 1], ends[row]);
  }

  /** Whether a root was deleted or changed since the group was marked, so that some marks may be stale. */
  hasLostRoot(group: number): boolean {
    return this.#stateOf(group) === states.hasLostRoot;
  }

  recordLostRoot(group: number): void {
    this.#blockOf(group)!.states[group % groupsPerBlock] = states.hasLostRoot;
  }

  /** Yields the groups that have lost a root, a few at a time. The table may change in between. */
  *staleGroups(): Generator<number[]> {
    for (const index of [...this.#blocks.keys()]) {
      if (this.#blocks.get(index)?.states.includes(states.hasLostRoot))
        yield groupsIn(index).filter((group) => this.hasLostRoot(group));
    }
  }

  protected countRoot(group: number): void {
    this.#blockOf(group)!.rootCounts[group % groupsPerBlock]!++;
  }

  /** Only for the deletion of a root that the group has counted. */
  discountRoot(group: number): void {
    this.#blockOf(group)!.rootCounts[group % groupsPerBlock]!--;
  }

  mayHaveRoots(group: number): boolean {
    return this.#blockOf(group)!.rootCounts[group % groupsPerBlock]! > 0;
  }

  /** Roots that are marked after this call are not part of the census. */
  beginCensus(): Census {
    const missing = new Map([...this.#blocks].map(([index, block]) => [index, block.rootCounts.slice()]));
    return {
      count(group) {
        const counts = missing.get(blockIndex(group));
        return counts !== undefined && counts[group % groupsPerBlock]!-- > 0;
      },
      end: () => {
        for (const [index, counts] of missing)
          for (const group of groupsIn(index))
            if (counts[group % groupsPerBlock]! > 0 && this.has(group)) this.recordLostRoot(group);
      },
    };
  }

  /** Yields the frames that `decode` reads. The table must not change until the last one is written. */
  *encode(kinds: readonly RootKind[]): Generator<Uint8Array> {
    const all = [...this.#blocks];
    yield encodeJsonRow({ lastGroup: this.#lastNumber, blocksCount: all.length });
    for (let at = 0; at < all.length; at += blocksPerFrame) {
      const blocks = all.slice(at, at + blocksPerFrame).map(([index, block]): BlockJson => {
        const kindIndexes = Array.from(block.kinds, (kind) => kinds.indexOf(this.#kinds[kind]!));
        const prefixes = block.prefixes.toString('utf8', 0, Math.max(...block.ends));
        return [index, [...block.states], kindIndexes, prefixes, [...block.ends], [...block.rootCounts]];
      });
      yield encodeJsonRow({ blocks });
    }
    yield* this.#byPrefix.encode();
  }

  /** Fills a new table. */
  async decode(next: NextFrame, kinds: readonly RootKind[]): Promise<void> {
    const { lastGroup, blocksCount } = decodeJsonRow(await next()) as { lastGroup: number; blocksCount: number };
    if (lastGroup > decodedNumberMax) throw new CairnError('out_of_range', 'the root groups must be renumbered');
    this.#kinds.push(...kinds);
    this.#lastNumber = lastGroup;
    this.#hasDropped = true;
    while (this.#blocks.size < blocksCount) {
      const { blocks } = decodeJsonRow(await next()) as { blocks: BlockJson[] };
      for (const [index, blockStates, kindIndexes, prefixes, ends, counts] of blocks) {
        this.#blocks.set(index, {
          states: new Uint8Array(blockStates),
          kinds: new Uint16Array(kindIndexes),
          prefixes: Buffer.from(prefixes),
          ends: new Uint32Array(ends),
          rootCounts: new Uint32Array(counts),
        });
      }
    }
    await this.#byPrefix.decode(next);
  }

  #hashOf(prefix: string): BlobHash {
    // The `buffer` encoding would allocate an `ArrayBuffer` for each digest.
    if (this.#lastHashed?.prefix !== prefix)
      this.#lastHashed = { prefix, hash: toHash(Buffer.from(hash('sha256', prefix, 'binary'), 'binary')) };
    return this.#lastHashed.hash;
  }

  #stateOf(group: number): number {
    return this.#blockOf(group)?.states[group % groupsPerBlock] ?? states.dropped;
  }

  #blockOf(group: number): Block | undefined {
    return this.#blocks.get(blockIndex(group));
  }
}

function blockIndex(group: number): number {
  return Math.floor(group / groupsPerBlock);
}

function groupsIn(index: number): number[] {
  return Array.from({ length: groupsPerBlock }, (_, row) => index * groupsPerBlock + row);
}

function appendPrefix(block: Block, row: number, prefix: string): void {
  const start = row === 0 ? 0 : block.ends[row - 1]!;
  const bytes = Buffer.byteLength(prefix);
  if (start + bytes > block.prefixes.length) {
    // Most prefixes of a kind have the same length.
    const grown = Buffer.alloc(start + bytes * (groupsPerBlock - row));
    block.prefixes.copy(grown, 0, 0, start);
    block.prefixes = grown;
  }
  block.ends[row] = start + block.prefixes.write(prefix, start);
}

function emptyBlock(): Block {
  return {
    states: new Uint8Array(groupsPerBlock),
    kinds: new Uint16Array(groupsPerBlock),
    prefixes: Buffer.alloc(0),
    ends: new Uint32Array(groupsPerBlock),
    rootCounts: new Uint32Array(groupsPerBlock),
  };
}
