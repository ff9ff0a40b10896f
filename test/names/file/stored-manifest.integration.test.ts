// Files built from chunks that a client stored itself. Every accepted manifest must be readable.

import { createHash } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { type BlobHash, formatHash, toDigest } from '../../../src/base/digest.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import type { Chunk } from '../../../src/format/chunk/chunk.js';
import { encodeLeaf } from '../../../src/format/chunk/manifest-node.js';
import { manifestOf } from '../../../src/format/chunk/manifest-of.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { storedManifest } from '../../../src/names/file/stored-manifest.js';
import { bytesOf, withFiles } from '../../support/servers/file-service.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { vanishing } from '../../support/stores/vanishing.js';

const chunkOf = (bytes: Uint8Array): Chunk => ({
  digest: digestBlob(bytes),
  sha256: new Uint8Array(createHash('sha256').update(bytes).digest()),
});

/** Stores the texts as chunks, and their manifest. */
async function store(blobs: Pick<BlobStore, 'write'>, ...texts: readonly string[]): Promise<BlobHash> {
  const chunks = texts.map((text) => Buffer.from(text));
  const nodes = manifestOf(chunks.map(chunkOf), digestBlob);
  for (const bytes of [...chunks, ...nodes.map((node) => node.bytes)]) await blobs.write(bytes, { collectable: true });
  return nodes.at(-1)!.digest.hash;
}

describe('a file of stored chunks', () => {
  it('reads like an uploaded file, and gets no new version when added again', () =>
    withFiles(async ({ files, store: blobs }) => {
      const root = await store(blobs, 'one, ', 'two');
      const added = await files.addStored('numbers', root, { contentType: 'text/plain' });
      expect(added).toMatchObject({ name: 'numbers', version: 1, size: 8, chunkCount: 2, contentType: 'text/plain' });
      expect(`${await bytesOf((await files.open(added.fileId)).bytes())}`).toBe('one, two');
      expect(await files.addStored('numbers', root)).toEqual(added);
      expect(await files.addStored('numbers', await store(blobs, 'three'))).toMatchObject({ version: 2 });
      // Returning to earlier content also creates a version.
      expect(await files.addStored('numbers', root)).toMatchObject({ version: 3 });
      await expect(files.addStored('numbers', root, { ifExists: 'fail' })).rejects.toMatchObject({
        code: 'already_exists',
      });
    }));

  it('has each manifest node read once', async () => {
    const blobs = new MemoryStore();
    const root = await store(
      blobs,
      ...Array.from({ length: protocolLimits.manifestRowsCountMax + 1 }, (_, i) => `${i}`),
    );
    const open = vi.spyOn(blobs, 'open');
    expect(await storedManifest(blobs, root)).toMatchObject({ chunkCount: protocolLimits.manifestRowsCountMax + 1 });
    const parts = open.mock.calls.map(([hash]) => formatHash(hash)).filter((name) => name !== formatHash(root));
    expect([parts.length, new Set(parts).size]).toEqual([2, 2]);
  });

  it.each([
    ['its root', 1],
    ['its root, in the walk', 2],
    ['another node', 3],
  ])('is rejected as missing if GC deletes %s between the opening and the read', async (_, opensCount) => {
    const blobs = new MemoryStore();
    const root = await store(
      blobs,
      ...Array.from({ length: protocolLimits.manifestRowsCountMax + 1 }, (_, i) => `${i}`),
    );
    await expect(storedManifest(vanishing(blobs, opensCount), root)).rejects.toMatchObject({
      code: 'failed_precondition',
    });
  });

  it('is rejected unless all blobs are present and match the manifest', () =>
    withFiles(async ({ files, store: blobs }) => {
      const refused = { code: 'failed_precondition' };
      const { digest, sha256 } = chunkOf(Buffer.from('here'));
      await blobs.write(Buffer.from('here'));
      const leaves = [
        encodeLeaf([chunkOf(Buffer.from('not here'))]),
        encodeLeaf([{ digest: toDigest(digest.hash, 5), sha256 }]),
        Buffer.from('no manifest'),
      ];
      for (const leaf of leaves) {
        const { digest: root } = await blobs.write(leaf);
        await expect(files.addStored('refused', root.hash)).rejects.toMatchObject(refused);
      }
      await expect(files.addStored('refused', chunkOf(Buffer.from('none')).digest.hash)).rejects.toMatchObject(refused);
      expect(await files.findByName('refused')).toBeUndefined();
    }));
});
