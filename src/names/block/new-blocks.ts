// The blocks and nodes that a write has stored but not yet committed. A hold protects them from GC until `release`.

import type { BlobHash } from '../../base/digest.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { NewBlobs, type NewBlobsDeps } from '../../store/gc/new-blobs.js';
import { type BlockNode, type BlockRef, encodeBlockNode } from './block-node.js';
import type { BlockNodes } from './block-tree.js';
import { readBlockNode } from './read-node.js';

export class NewBlocks implements BlockNodes {
  readonly #store: NewBlobsDeps['store'];
  readonly #stored: NewBlobs;
  /** Call once the version is committed or abandoned. */
  readonly release: () => void;

  constructor(deps: NewBlobsDeps) {
    this.#store = deps.store;
    this.#stored = new NewBlobs(deps);
    this.release = this.#stored.release;
  }

  async add(bytes: Uint8Array): Promise<BlockRef> {
    return { blob: await this.#write(bytes), blockCount: 1, bytes: bytes.length };
  }

  read(hash: BlobHash): Promise<BlockNode> {
    return readBlockNode(this.#store, hash);
  }

  write(node: BlockNode): Promise<BlobHash> {
    return this.#write(encodeBlockNode(node));
  }

  /** Throws `conflict` if one of the blobs was deleted after it was stored. */
  refuseDeleted(): Promise<void> {
    return this.#stored.refuseDeleted();
  }

  async #write(bytes: Uint8Array): Promise<BlobHash> {
    return (await this.#stored.write(bytes, { expect: digestBlob(bytes) })).hash;
  }
}
