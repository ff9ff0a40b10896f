// For scripted servers: the headers with which a client verifies a download.

import { createHash } from 'node:crypto';
import { formatHash } from '../../../src/base/digest.js';
import { encodeLeaf } from '../../../src/format/chunk/manifest-node.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

/** The entity tag and the inline manifest of a file with these chunks. */
export function fileHeaders(...chunks: readonly Uint8Array[]): { etag: string; 'cairn-manifest': string } {
  const node = encodeLeaf(
    chunks.map((bytes) => ({ digest: digestBlob(bytes), sha256: createHash('sha256').update(bytes).digest() })),
  );
  return { etag: `"${formatHash(digestBlob(node).hash)}"`, 'cairn-manifest': Buffer.from(node).toString('base64') };
}
