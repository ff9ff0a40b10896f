// Builds a manifest bottom-up from a file's chunks, with one open node per level. A node is stored as soon as it is
// full, so memory does not grow with the file. `save` and `restore` let another builder resume from the open nodes.

import type { BlobHash } from '../../base/digest.js';
import { assert, CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import type { Chunk } from './chunk.js';
import {
  decodeManifestNode,
  encodeBranch,
  encodeLeaf,
  type ManifestChild,
  type ManifestNode,
  sumOf,
} from './manifest-node.js';

export interface Manifest {
  readonly root: BlobHash;
  readonly bytes: number;
  readonly chunkCount: number;
}

export class ManifestBuilder {
  #chunks: Chunk[] = [];
  /** The open node of each level from 1 up. */
  #branches: ManifestChild[][] = [];
  /** Nodes stored since the last `add` or `finish` began, which may not be referenced by a parent yet. */
  #nodes: BlobHash[] = [];

  constructor(private readonly store: Pick<BlobStore, 'write'>) {}

  get bytes(): number {
    const whole = this.#branches.flat();
    return sumOf(whole, (child) => child.bytes) + sumOf(this.#chunks, ({ digest }) => digest.size);
  }

  /** Resolves when any nodes that it stored are durable. Calls must not overlap. */
  async add(chunk: Chunk): Promise<void> {
    this.#chunks.push(chunk);
    this.#nodes = [];
    const countMax = protocolLimits.manifestRowsCountMax;
    if (this.#chunks.length <= countMax) return;
    const leaf = await this.#storeLeaf(this.#chunks.slice(0, countMax));
    this.#chunks.splice(0, countMax);
    await this.#addChild(1, leaf);
  }

  async #addChild(level: number, child: ManifestChild): Promise<void> {
    if (level >= protocolLimits.manifestHeightMax) throw new CairnError('too_large', 'the file has too many chunks');
    this.#branches[level - 1] ??= [];
    const open = this.#branches[level - 1]!;
    open.push(child);
    const countMax = protocolLimits.manifestRowsCountMax;
    if (open.length <= countMax) return;
    const branch = await this.#storeBranch(level, open.slice(0, countMax));
    open.splice(0, countMax);
    await this.#addChild(level + 1, branch);
  }

  /** Stores the open nodes. No chunk may be added afterwards. */
  async finish(): Promise<Manifest> {
    this.#nodes = [];
    let last = await this.#storeLeaf(this.#chunks);
    for (let level = 1; level <= this.#branches.length; level++) {
      await this.#addChild(level, last);
      last = await this.#storeBranch(level, this.#branches[level - 1]!);
    }
    const { node, bytes, chunkCount } = last;
    return { root: node, bytes, chunkCount };
  }

  /**
   * The manifest so far: `stored` subtrees in order, then the chunks of the `open` leaf. `nodes` are stored nodes that
   * may have no parent yet. Together they always cover every blob that the manifest references, as GC requires.
   */
  get soFar(): {
    readonly stored: readonly Manifest[];
    readonly open: readonly Chunk[];
    readonly nodes: readonly BlobHash[];
  } {
    const children = [...this.#branches].reverse().flat();
    return {
      stored: children.map(({ node, bytes, chunkCount }) => ({ root: node, bytes, chunkCount })),
      open: this.#chunks,
      nodes: this.#nodes,
    };
  }

  /** Encodes the open node of each level, each with a length prefix. */
  save(): Uint8Array {
    const nodes = [encodeLeaf(this.#chunks)];
    for (const [i, children] of this.#branches.entries()) nodes.push(encodeBranch(i + 1, children));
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

  /** Resumes from the output of `save`. Throws `corrupt` if it is invalid. */
  static restore(store: Pick<BlobStore, 'write'>, saved: Uint8Array): ManifestBuilder {
    const builder = new ManifestBuilder(store);
    for (const node of savedNodes(saved)) {
      if ('chunks' in node) builder.#chunks = [...node.chunks];
      else builder.#branches.push([...node.children]);
    }
    return builder;
  }

  async #storeLeaf(chunks: readonly Chunk[]): Promise<ManifestChild> {
    return this.#storeNode(
      encodeLeaf(chunks),
      sumOf(chunks, ({ digest }) => digest.size),
      chunks.length,
    );
  }

  async #storeBranch(level: number, children: readonly ManifestChild[]): Promise<ManifestChild> {
    const bytes = sumOf(children, (child) => child.bytes);
    return this.#storeNode(
      encodeBranch(level, children),
      bytes,
      sumOf(children, (child) => child.chunkCount),
    );
  }

  async #storeNode(encoded: Uint8Array, bytes: number, chunkCount: number): Promise<ManifestChild> {
    assert(encoded.length <= protocolLimits.manifestNodeBytesMax, 'a node does not exceed its row limit');
    const digest = digestBlob(encoded);
    this.#nodes.push(digest.hash);
    await this.store.write(encoded, { expect: digest, isVerified: true, collectable: true });
    return { node: digest.hash, bytes, chunkCount };
  }
}

/** Decodes the output of `ManifestBuilder.save`, leaf first. Throws `corrupt` if it is invalid. */
export function savedNodes(saved: Uint8Array): ManifestNode[] {
  const nodes: ManifestNode[] = [];
  const view = new DataView(saved.buffer, saved.byteOffset, saved.length);
  for (let at = 0; at < saved.length;) {
    const end = at + 4 + (at + 4 <= saved.length ? view.getUint32(at, true) : 0);
    const node = decodeManifestNode(saved.slice(at + 4, end));
    if (end > saved.length || node.level !== nodes.length) throw new CairnError('corrupt', 'invalid partial manifest');
    nodes.push(node);
    at = end;
  }
  return nodes;
}
