// Detection of a pinned blob's kind.

import { expect, it } from 'vitest';
import { encodeBranch, encodeLeaf } from '../../../src/format/chunk/manifest-node.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { pinnedKind } from '../../../src/names/pin/pinned-kind.js';
import { file, leaf } from '../../support/content/trees.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const hash = hashBytes(Buffer.from('content'));
const tree = encodeNode(leaf(file('a'), file('b')));
const chunks = encodeLeaf([{ digest: file('a').digest, sha256: new Uint8Array(32) }]);
const nodes = encodeBranch(1, [{ node: hash, bytes: 9, chunkCount: 3 }]);

it.each([
  ['a tree', tree, 'tree'],
  ['a tree with a byte more', Buffer.concat([tree, Buffer.from('x')]), 'blob'],
  ['a manifest of chunks', chunks, 'file'],
  ['a manifest of manifests', nodes, 'file'],
  ['a manifest that is cut off', chunks.subarray(0, -1), 'blob'],
  ['text', Buffer.from('CMAN is the beginning of a manifest'), 'blob'],
  ['much', new Uint8Array(100_000), 'blob'],
] as const)('finds out what %s is', async (_, bytes, kind) => {
  const store = new MemoryStore();
  const { digest } = await store.write(bytes);
  expect(await pinnedKind(store, digest.hash)).toBe(kind);
});

it('fails for a missing blob', async () => {
  await expect(pinnedKind(new MemoryStore(), hash)).rejects.toMatchObject({ code: 'not_found' });
});
