// Fetches and verifies tree nodes, with batching and adaptive read-ahead. Requests made in one event loop turn share an
// RPC. Callers request a node by hash only, but its parent lists its size and siblings. That saves a size lookup, and
// lets a sequential scan prefetch more siblings with each RPC.

import { nextTurn } from '../../base/clock.js';
import { type BlobHash, type Digest, formatHash, hashHex, toDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { BlobStat } from '../../base/store/blob-store.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import { decodeNode, type TreeNode, type TreePart } from '../../format/tree/tree-node.js';
import type { CallOptions } from '../transport/read-options.js';

/** Nodes that a tree reader prefetches. */
const treeNodesAheadCountMax = 32;
/** Nodes whose position in the tree a client caches, and prefetched nodes that it keeps until they are requested. */
const treePositionsCachedCountMax = 16_384;
const treeNodesFetchedCountMax = 128;

export interface NodeReads {
  stat(hashes: readonly BlobHash[], options: CallOptions): Promise<(BlobStat | undefined)[]>;
  readBatch(digests: readonly Digest[], options: CallOptions): Promise<(Uint8Array | undefined)[]>;
}

interface NodeRequest {
  readonly hash: BlobHash;
  /** Undefined if the node's parent has not been read. */
  readonly size: number | undefined;
  resolve(bytes: Uint8Array | undefined): void;
  reject(error: unknown): void;
}

/** A node's position among its parent's children. */
interface Position {
  readonly siblings: readonly TreePart[];
  readonly index: number;
  /** Levels below the root. */
  readonly depth: number;
}

/** The read-ahead state of one tree level. */
interface ReadAhead {
  /** The node that follows the last fetch, or undefined if that fetch reached the end of its branch. */
  readonly next: string | undefined;
  readonly count: number;
}

/**
 * Returns a function that reads a node by hash, or undefined if the blob is missing. It throws `corrupt` on a digest
 * mismatch, and `invalid_argument` if the blob is too large to be a node. It may be called concurrently.
 */
export function treeSource(client: NodeReads, signal?: AbortSignal): NodeSource {
  const nodes = new RemoteNodes(client, signal);
  return (hash) => nodes.read(hash);
}

class RemoteNodes {
  /** Known children that have not been fetched yet. Dropping an entry only costs a size lookup later. */
  readonly #positions = boundedMap<string, Position>(treePositionsCachedCountMax);
  readonly #readAheads: ReadAhead[] = [];
  readonly #prefetched = boundedMap<string, Promise<Uint8Array | undefined>>(treeNodesFetchedCountMax);
  #queued: NodeRequest[] = [];

  constructor(
    private readonly client: NodeReads,
    private readonly signal: AbortSignal | undefined,
  ) {}

  read(hash: BlobHash): Promise<Uint8Array | undefined> {
    const name = hashHex(hash);
    const fetched = this.#prefetched.get(name);
    if (fetched !== undefined) {
      this.#prefetched.delete(name);
      return fetched;
    }
    const position = this.#positions.get(name);
    if (position === undefined) return this.#fetch(hash, undefined, 0);
    const [, ...following] = this.#run(name, position);
    const node = this.#fetchNamed(position, position.siblings[position.index]!);
    for (const part of following) {
      const bytes = this.#fetchNamed(position, part);
      // A prefetched node may never be awaited.
      bytes.catch(() => {});
      this.#prefetched.set(hashHex(part.node.hash), bytes);
    }
    return node;
  }

  /** Returns the node and the siblings to prefetch. The window doubles while access is sequential. */
  #run(name: string, { siblings, index, depth }: Position): readonly TreePart[] {
    const readAhead = this.#readAheads[depth];
    const isSequential =
      readAhead !== undefined && (readAhead.next === name || (readAhead.next === undefined && index === 0));
    const count = isSequential ? Math.min(2 * readAhead.count, treeNodesAheadCountMax) : 1;
    const run = siblings.slice(index, index + count);
    const after = siblings[index + run.length];
    this.#readAheads[depth] = { next: after && hashHex(after.node.hash), count };
    return run;
  }

  #fetchNamed({ depth }: Position, { node }: TreePart): Promise<Uint8Array | undefined> {
    this.#positions.delete(hashHex(node.hash));
    return this.#fetch(node.hash, node.size, depth);
  }

  async #fetch(hash: BlobHash, size: number | undefined, depth: number): Promise<Uint8Array | undefined> {
    const bytes = await new Promise<Uint8Array | undefined>((resolve, reject) => {
      if (this.#queued.length === 0) nextTurn(() => void this.#flush());
      this.#queued.push({ hash, size, resolve, reject });
    });
    if (bytes !== undefined) this.#learn(bytes, depth + 1);
    return bytes;
  }

  async #flush(): Promise<void> {
    const requests = this.#queued;
    this.#queued = [];
    try {
      const sizes = await this.#sizesOf(requests);
      const wanted: { readonly request: NodeRequest; readonly digest: Digest }[] = [];
      for (const [i, request] of requests.entries()) {
        const size = sizes[i];
        if (size === undefined) request.resolve(undefined);
        else if (size <= protocolLimits.treeNodeBytesMax)
          wanted.push({ request, digest: toDigest(request.hash, size) });
        else request.reject(tooLarge(request.hash, size));
      }
      const digests = wanted.map(({ digest }) => digest);
      const nodes = await this.client.readBatch(digests, { signal: this.signal });
      for (const [i, { request }] of wanted.entries()) request.resolve(nodes[i]);
    } catch (error) {
      // A no-op for requests that have already settled.
      for (const { reject } of requests) reject(error);
    }
  }

  async #sizesOf(requests: readonly NodeRequest[]): Promise<(number | undefined)[]> {
    const unknown = requests.filter(({ size }) => size === undefined).map(({ hash }) => hash);
    if (unknown.length === 0) return requests.map(({ size }) => size);
    const stats = (await this.client.stat(unknown, { signal: this.signal })).values();
    return requests.map(({ size }) => size ?? stats.next().value?.size);
  }

  /** Records a branch's children as hints. The tree reader validates them. */
  #learn(bytes: Uint8Array, depth: number): void {
    if (bytes[0] !== partTag) return;
    let node: TreeNode;
    try {
      node = decodeNode(bytes);
    } catch (error) {
      if (error instanceof CairnError) return;
      throw error;
    }
    if (node.kind === 'leaf') return;
    for (const [index, { node: child }] of node.parts.entries()) {
      this.#positions.set(hashHex(child.hash), { siblings: node.parts, index, depth });
    }
  }
}

/** The first byte of a branch: the tag of its field `parts`. */
const partTag = 0x12;

function tooLarge(hash: BlobHash, size: number): CairnError {
  return new CairnError(
    'invalid_argument',
    `${formatHash(hash)} is not a tree: ${size} bytes is too large for a tree node`,
  );
}
