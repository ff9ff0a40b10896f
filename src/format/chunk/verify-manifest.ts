// Checks a manifest without reading its chunks. A job that hashes each chunk once, as the blob that it is, then knows that
// every blob which has those chunks is readable. Only hashing a blob whole proves that the manifest belongs to it.

import { type BlobHash, type Digest, formatHash, hashKey } from '../../base/digest.js';
import { CairnError, damagedContent } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Manifest } from './manifest-builder.js';
import { manifestNodes } from './manifest-nodes.js';

/** Unlike a missing chunk, a missing node hides which chunks the manifest has. */
export class MissingNode extends CairnError {}

/** Returns a hash of the node or of one of its chunks, if that blob is missing or damaged. A branch has no chunks. */
export type FindLost = (node: BlobHash, chunks: readonly Digest[]) => Promise<BlobHash | undefined>;

/** Throws `corrupt` if a node is unreadable or does not match its parent, or if `findLost` returns a hash. */
export async function verifyManifest(
  store: Pick<BlobStore, 'open'>,
  manifest: Manifest,
  findLost: FindLost,
): Promise<void> {
  const lost = (hash: BlobHash) => `its chunk ${formatHash(hash)} is missing or damaged`;
  const shapes = new Map<string, string>();
  const expectShape = (hash: BlobHash, { bytes, chunkCount }: Pick<Manifest, 'bytes' | 'chunkCount'>) => {
    const [key, shape] = [hashKey(hash), `${bytes} ${chunkCount}`];
    if ((shapes.get(key) ?? shape) !== shape)
      throw damagedContent(`manifest node ${formatHash(hash)} does not match its parent`);
    shapes.set(key, shape);
  };
  expectShape(manifest.root, manifest);
  for await (const { hash, node } of manifestNodes(store, manifest.root)) {
    if (node === undefined) throw new MissingNode('corrupt', lost(hash));
    expectShape(hash, node);
    if ('children' in node) for (const child of node.children) expectShape(child.node, child);
    const found = await findLost(hash, 'chunks' in node ? node.chunks.map(({ digest }) => digest) : []);
    if (found !== undefined) throw damagedContent(lost(found));
  }
}
