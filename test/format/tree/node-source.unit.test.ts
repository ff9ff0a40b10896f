import { describe, expect, it } from 'vitest';
import { emptyDigest } from '../../../src/base/digest.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { nodesOf } from '../../../src/format/tree/node-source.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { all, projectItems } from '../../support/content/trees.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

describe('nodesOf', () => {
  it('reads a tree out of a store', async () => {
    const store = new MemoryStore();
    const items = projectItems(1000);
    const root = await buildTree(items, async (digest, bytes) => void (await store.write(bytes, { expect: digest })));
    const reader = await TreeReader.open(nodesOf(store), root.digest.hash);
    expect(await all(reader.items())).toEqual(items);
    expect((await TreeReader.open(nodesOf(store), emptyDigest.hash)).itemCount).toBe(0);
  });

  it('returns undefined for a missing blob', async () => {
    expect(await nodesOf(new MemoryStore())(digestBlob(Uint8Array.of(1)).hash)).toBeUndefined();
  });

  it('refuses a large blob without reading it', async () => {
    const store = new MemoryStore();
    const { digest } = await store.write(new Uint8Array(protocolLimits.treeNodeBytesMax + 1));
    await expect(nodesOf(store)(digest.hash)).rejects.toMatchObject({ code: 'invalid_argument' });
    const { digest: most } = await store.write(new Uint8Array(protocolLimits.treeNodeBytesMax));
    expect((await nodesOf(store)(most.hash))?.length).toBe(protocolLimits.treeNodeBytesMax);
  });
});
