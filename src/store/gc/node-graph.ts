// The references between the nodes of a root group's trees, and from those to blobs. It tells which blobs the group still
// references after it has lost a root, without reading a node. A node's references never change, so none is ever removed.
// The results are exact if the graph has all roots of the group, and was given each node that they reach.

import { type BlobHash, hashKey } from '../../base/digest.js';
import { HashGroups } from './hash-groups.js';

/** The memory of an empty graph and of a node, in units of a reference, which takes about 16 bytes. */
const emptyGraphSize = 8192;
const nodeSize = 16;

interface Node {
  /** Starts at 1. */
  readonly number: number;
  children: readonly Node[];
  blobsCount: number;
}

interface Reached {
  /** 1 at the number of each node that a root reaches. */
  readonly flags: Uint8Array;
  /** The part of the graph's size that those nodes take. */
  readonly size: number;
}

export class NodeGraph {
  /** By `hashKey`. */
  readonly #nodes = new Map<string, Node>();
  /** From each blob to the numbers of the nodes that reference it. A blob may have the same bytes as a node. */
  readonly #referrers = new HashGroups({ keptWords: 2, isInUse: () => true });
  /** By the keys of their rows. */
  readonly #roots = new Map<string, Node>();
  #size = emptyGraphSize;
  /** Undefined after a change. */
  #reached: Reached | undefined;

  /** In references. */
  get size(): number {
    return this.#size + this.#roots.size * nodeSize;
  }

  /** Whether no root reaches most of the nodes and references, so that marking from scratch pays. */
  get isMostlyStale(): boolean {
    return 2 * this.#reach().size <= this.#size - emptyGraphSize;
  }

  setRoot(key: string, node: BlobHash): void {
    this.#roots.set(key, this.#nodeOf(node));
    this.#reached = undefined;
  }

  deleteRoot(key: string): void {
    this.#roots.delete(key);
    this.#reached = undefined;
  }

  /** Records all references of a node. */
  link(hash: BlobHash, children: readonly BlobHash[], blobs: readonly BlobHash[]): void {
    const node = this.#nodeOf(hash);
    this.#size += children.length + blobs.length - node.children.length - node.blobsCount;
    node.children = children.map((child) => this.#nodeOf(child));
    node.blobsCount = blobs.length;
    for (const blob of blobs) this.#referrers.add(blob, node.number);
    this.#reached = undefined;
  }

  /** Whether a root reaches the blob, as a node or as content. */
  reaches(blob: BlobHash): boolean {
    const { flags } = this.#reach();
    const asNode = this.#nodes.get(hashKey(blob))?.number ?? 0;
    return flags[asNode] === 1 || this.#referrers.groupsOf(blob).some((number) => flags[number] === 1);
  }

  #nodeOf(hash: BlobHash): Node {
    return this.#nodes.getOrInsertComputed(hashKey(hash), () => {
      this.#size += nodeSize;
      return { number: this.#nodes.size + 1, children: [], blobsCount: 0 };
    });
  }

  #reach(): Reached {
    if (this.#reached !== undefined) return this.#reached;
    const flags = new Uint8Array(this.#nodes.size + 1);
    let size = 0;
    for (const waiting = [...this.#roots.values()]; waiting.length > 0;) {
      const { number, children, blobsCount } = waiting.pop()!;
      if (flags[number] === 1) continue;
      flags[number] = 1;
      size += nodeSize + children.length + blobsCount;
      for (const child of children) waiting.push(child);
    }
    this.#reached = { flags, size };
    return this.#reached;
  }
}
