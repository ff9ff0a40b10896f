// The table of root groups: roots whose keys share a prefix. A store with a million files has 650,000 groups, and V8
// lets its heap grow to four times the live objects, so groups are rows in blocks of columns rather than objects.
// A group is identified by its number, which starts at 1 and is never reused.

import { hash } from 'node:crypto';
import { toHash } from '../../base/digest.js';
import { HashGroups } from './hash-groups.js';
import type { RootKind } from './root.js';

const groupsPerBlock = 64;
const states = { dropped: 0, exact: 1, hasLostRoot: 2 } as const;

/** Groups with consecutive numbers. It is freed when all of them are dropped. */
interface Block {
  readonly states: Uint8Array;
  readonly kinds: RootKind[];
  /** The concatenated prefixes, and the offset at which each ends. */
  prefixes: string;
  readonly ends: Uint32Array;
}

export class RootGroups {
  readonly #blocks = new Map<number, Block>();
  readonly #byPrefix = new HashGroups({ keptWords: 2, isInUse: (group) => this.has(group) });
  #lastNumber = 0;
  #hasDropped = false;

  /** Creates a group that `find` does not return until it is passed to `keep`. */
  begin(kind: RootKind, prefix: string): number {
    const group = ++this.#lastNumber;
    const block = this.#blockOf(group) ?? emptyBlock();
    this.#blocks.set(blockIndex(group), block);
    const row = group % groupsPerBlock;
    block.states[row] = states.exact;
    block.kinds[row] = kind;
    // `join` copies, whereas `+` would keep each prefix alive as an object.
    block.prefixes = [block.prefixes, prefix].join('');
    block.ends[row] = block.prefixes.length;
    return group;
  }

  /** The caller must first drop any other kept group with the same prefix. */
  keep(group: number): void {
    this.#byPrefix.add(hashOf(this.prefixOf(group)), group);
  }

  drop(group: number): void {
    this.#hasDropped = true;
    const block = this.#blockOf(group)!;
    block.states[group % groupsPerBlock] = states.dropped;
    if (block.states.every((state) => state === states.dropped)) this.#blocks.delete(blockIndex(group));
  }

  find(prefix: string): number | undefined {
    return this.#byPrefix.groupsOf(hashOf(prefix)).find((group) => this.prefixOf(group) === prefix);
  }

  /** Whether a group that `begin` returned has not been dropped. The other methods require that. */
  has(group: number): boolean {
    return !this.#hasDropped || this.#stateOf(group) !== states.dropped;
  }

  kindOf(group: number): RootKind {
    return this.#blockOf(group)!.kinds[group % groupsPerBlock]!;
  }

  prefixOf(group: number): string {
    const { prefixes, ends } = this.#blockOf(group)!;
    const row = group % groupsPerBlock;
    return prefixes.slice(row === 0 ? 0 : ends[row - 1], ends[row]);
  }

  /** Whether a root was deleted or changed since the group was marked, so that some marks may be stale. */
  hasLostRoot(group: number): boolean {
    return this.#stateOf(group) === states.hasLostRoot;
  }

  recordLostRoot(group: number): void {
    this.#blockOf(group)!.states[group % groupsPerBlock] = states.hasLostRoot;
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

function emptyBlock(): Block {
  return { states: new Uint8Array(groupsPerBlock), kinds: [], prefixes: '', ends: new Uint32Array(groupsPerBlock) };
}

function hashOf(prefix: string) {
  return toHash(hash('sha256', prefix, 'buffer'));
}
