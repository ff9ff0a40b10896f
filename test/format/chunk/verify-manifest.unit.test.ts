import { expect, it } from 'vitest';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { encodeBranch, encodeLeaf } from '../../../src/format/chunk/manifest-node.js';
import { type FindLost, MissingNode, verifyManifest } from '../../../src/format/chunk/verify-manifest.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const digest = digestBlob(new Uint8Array(10));
const chunkCount = protocolLimits.manifestRowsCountMax;
const leafBytes = chunkCount * digest.size;

/** Verifies a root that has one leaf twice, and misstates its size by these amounts. */
async function verify(errors: readonly number[], findLost: FindLost, hasLeaf = true): Promise<void> {
  const store = new MemoryStore();
  const leaf = encodeLeaf(Array.from({ length: chunkCount }, () => ({ digest, sha256: new Uint8Array(32) })));
  const children = errors.map((error) => ({ node: digestBlob(leaf).hash, bytes: leafBytes + error, chunkCount }));
  if (hasLeaf) await store.write(leaf);
  const root = (await store.write(encodeBranch(1, children))).digest.hash;
  await verifyManifest(store, { root, bytes: 2 * leafBytes, chunkCount: 2 * chunkCount }, findLost);
}

it('asks once about the chunks of a repeated node', async () => {
  const asked: unknown[] = [];
  await verify([0, 0], async (_, chunks) => void asked.push(...chunks));
  expect(asked).toEqual(Array(chunkCount).fill(digest));
});

it.each([
  { name: 'a root of another size', errors: [0, 1] },
  { name: 'a leaf of another size', errors: [-1, 1] },
  { name: 'a lost chunk', errors: [0, 0], lost: digest.hash },
])('refuses $name', async ({ errors, lost }) => {
  await expect(verify(errors, async () => lost)).rejects.toMatchObject({ code: 'corrupt' });
});

it('tells a missing node from a missing chunk', async () => {
  await expect(verify([0, 0], async () => undefined, false)).rejects.toBeInstanceOf(MissingNode);
});
