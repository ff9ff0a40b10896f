// Builds a manifest from its chunks in order, bottom-up, holding one open node for each level. A node is stored as soon as it
// is full, so that memory does not grow with the file. `save` and `restore` let another builder continue with the open nodes.

import type { BlobStore } from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import { assert, CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import type { Chunk } from './chunk.js';
import {
  decodeManifestNode,
  encodeBranch,
  encodeLeaf,
  type ManifestNode,
  type ManifestPart,
  sumOf,
} from './manifest-node.js';

export interface Manifest {
  /** The root's blob. */
  readonly root: BlobHash;
  readonly bytes: number;
  readonly chunkCount: number;
}

export class ManifestBuilder {
  readonly #store: Pick<BlobStore, 'write'>;
  #chunks: Chunk[] = [];
  /** The open nodes of the levels from 1 on. */
  #branches: ManifestPart[][] = [];
  /** Nodes stored since the last call of `add` or `finish` began: no other node may name them yet. */
  #nodes: BlobHash[] = [];

  constructor(store: Pick<BlobStore, 'write'>) {
    this.#store = store;
  }

  get bytes(): number {
    const whole = this.#branches.flat();
    return sumOf(whole, (part) => part.bytes) + sumOf(this.#chunks, ({ digest }) => digest.size);
  }

  /** Resolves when the nodes that it stored, if any, are durable. Calls must not overlap. */
  async add(chunk: Chunk): Promise<void> {
    this.#chunks.push(chunk);
    this.#nodes = [];
    const countMax = limits.manifestRowsCountMax;
    if (this.#chunks.length <= countMax) return;
    const leaf = await this.#storeLeaf(this.#chunks.slice(0, countMax));
    this.#chunks.splice(0, countMax);
    await this.#addPart(1, leaf);
  }

  async #addPart(level: number, part: ManifestPart): Promise<void> {
    if (level >= limits.manifestHeightMax) throw new CairnError('too_large', 'the file has too many chunks');
    this.#branches[level - 1] ??= [];
    const open = this.#branches[level - 1]!;
    open.push(part);
    const countMax = limits.manifestRowsCountMax;
    if (open.length <= countMax) return;
    const branch = await this.#storeBranch(level, open.slice(0, countMax));
    open.splice(0, countMax);
    await this.#addPart(level + 1, branch);
  }

  /** Stores the open nodes. No chunk may be added afterwards. */
  async finish(): Promise<Manifest> {
    this.#nodes = [];
    let last = await this.#storeLeaf(this.#chunks);
    for (let level = 1; level <= this.#branches.length; level++) {
      await this.#addPart(level, last);
      last = await this.#storeBranch(level, this.#branches[level - 1]!);
    }
    const { node, bytes, chunkCount } = last;
    return { root: node, bytes, chunkCount };
  }

  /**
   * All chunks so far, in order: first those below stored nodes, then those in the open leaf. `nodes` are stored nodes
   * that no other node may name yet. At any moment, these three cover every blob that the manifest needs.
   */
  get soFar(): {
    readonly stored: readonly Manifest[];
    readonly open: readonly Chunk[];
    readonly nodes: readonly BlobHash[];
  } {
    const parts = [...this.#branches].reverse().flat();
    return {
      stored: parts.map(({ node, bytes, chunkCount }) => ({ root: node, bytes, chunkCount })),
      open: this.#chunks,
      nodes: this.#nodes,
    };
  }

  /** Encodes the open nodes, one for each level, each with its length in front. */
  save(): Uint8Array {
    const nodes = [encodeLeaf(this.#chunks)];
    for (const [i, parts] of this.#branches.entries()) nodes.push(encodeBranch(i + 1, parts));
    const saved = new Uint8Array(sumOf(nodes, (node) => 4 + node.length));
    const view = new DataView(saved.buffer);
    let at = 0;
    for (const node of nodes) {
      view.setUint32(at, node.length, true);
      saved.set(node, at + 4);
      at += 4 + node.length;
    }
    return saved;
  }

  /** Continues from what `save` returned. `corrupt` when `saved` is something else. */
  static restore(store: Pick<BlobStore, 'write'>, saved: Uint8Array): ManifestBuilder {
    const builder = new ManifestBuilder(store);
    for (const node of savedNodes(saved)) {
      if ('chunks' in node) builder.#chunks = [...node.chunks];
      else builder.#branches.push([...node.parts]);
    }
    return builder;
  }

  async #storeLeaf(chunks: readonly Chunk[]): Promise<ManifestPart> {
    return this.#storeNode(
      encodeLeaf(chunks),
      sumOf(chunks, ({ digest }) => digest.size),
      chunks.length,
    );
  }

  async #storeBranch(level: number, parts: readonly ManifestPart[]): Promise<ManifestPart> {
    const bytes = sumOf(parts, (part) => part.bytes);
    return this.#storeNode(
      encodeBranch(level, parts),
      bytes,
      sumOf(parts, (part) => part.chunkCount),
    );
  }

  async #storeNode(encoded: Uint8Array, bytes: number, chunkCount: number): Promise<ManifestPart> {
    assert(encoded.length <= limits.manifestNodeBytesMax, 'a node has at most so many rows');
    const digest = digestBlob(encoded);
    this.#nodes.push(digest.hash);
    await this.#store.write(encoded, { expect: digest, collectable: true });
    return { node: digest.hash, bytes, chunkCount };
  }
}

/** Decodes the open nodes that `ManifestBuilder.save` returned, from the leaf up. `corrupt` when `saved` is something else. */
export function savedNodes(saved: Uint8Array): ManifestNode[] {
  const nodes: ManifestNode[] = [];
  const view = new DataView(saved.buffer, saved.byteOffset, saved.length);
  for (let at = 0; at < saved.length; ) {
    const end = at + 4 + (at + 4 <= saved.length ? view.getUint32(at, true) : 0);
    const node = decodeManifestNode(saved.slice(at + 4, end));
    if (end > saved.length || node.level !== nodes.length)
      throw new CairnError('corrupt', 'not the start of a manifest');
    nodes.push(node);
    at = end;
  }
  return nodes;
}
