import { expect } from 'vitest';
import { type BlobHash, type Digest, hashKey } from '../../../src/base/digest.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { replaceFiles } from '../../../src/format/tree/replace-files.js';
import { file } from '../../support/content/trees.js';
import { itRandom } from '../../support/simulation/it-random.js';

itRandom('gives the tree that a build with the new contents gives', 4, async (random) => {
  const blobs = new Map<string, Uint8Array>();
  const nodes = {
    read: async (hash: BlobHash) => blobs.get(hashKey(hash)),
    store: ({ hash }: Digest, bytes: Uint8Array) => void blobs.set(hashKey(hash), bytes),
  };
  const before = Array.from({ length: random.between(1, 2000) }, (_, i) => file(`f${10_000 + i}`, 'old'));
  const wanted = before.map((item) => (random.chance(0.05) ? file(item.path, 'longer') : item));
  const { hash } = (await buildTree(before, nodes.store)).digest;
  const changed = wanted.filter((item, i) => item !== before[i]);
  const { node, itemCount, fileBytes } = await replaceFiles(nodes, hash, changed);
  expect({ digest: node, itemCount, fileBytes }).toEqual(await buildTree(wanted, () => {}));
  for (const path of ['a', 'z']) {
    await expect(replaceFiles(nodes, hash, [file(path, '')])).rejects.toMatchObject({ code: 'not_found' });
  }
});
