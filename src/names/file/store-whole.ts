// The fast path for an in-memory file that is too short to split: at most one chunk, and its manifest.

import { hash } from 'node:crypto';
import type { BlobStore } from '../../base/blob-store.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { digestChunk } from '../../format/chunk/chunk.js';
import type { Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';

/** Resolves when both are durable. */
export async function storeWhole(
  store: Pick<BlobStore, 'write'>,
  builder: ManifestBuilder,
  bytes: Uint8Array,
): Promise<Manifest> {
  if (bytes.length === 0) return builder.finish();
  const chunk: Chunk = { digest: digestChunk(bytes), sha256: hash('sha256', bytes, 'buffer') };
  await builder.add(chunk);
  const [manifest] = await Promise.all([
    builder.finish(),
    store.write(bytes, { expect: chunk.digest, collectable: true }),
  ]);
  return manifest;
}
