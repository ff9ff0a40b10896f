// Finds the chunks of a byte range for random reads, which would otherwise spend most of their time decoding the same
// manifest nodes. Each thread caches the nodes, by default only of long manifests. The cache is keyed by content and is
// never stale, but it hides the loss of a node: code that checks or copies a manifest must use `ManifestReader`.

import { type BlobHash, formatHash, hashKey, hashLength, toDigest, toHash } from '../../base/digest.js';
import { damagedContent } from '../../base/errors.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import type { Manifest } from './manifest-builder.js';
import type { ManifestNode } from './manifest-node.js';
import { loadManifestNode, type PlacedChunk } from './manifest-reader.js';

/** Memory per thread for the manifest nodes of random reads: those of about 100 GiB. A short manifest is cached only for a file's short ranges. */
const cachedManifestBytesMax = 8 * mib;
const cachedManifestChunksCountMin = 32;

export type LocatedChunk = Pick<PlacedChunk, 'digest' | 'offset'>;

interface CompactNode {
  readonly level: number;
  /** The hash of each row's chunk or child. */
  readonly hashes: Uint8Array;
  /** The offset of each row in the subtree, followed by the subtree's size. */
  readonly offsets: Float64Array;
}

const nodeOverheadBytes = 512;

const recent = boundedMap<string, CompactNode>(
  cachedManifestBytesMax,
  ({ hashes, offsets }) => nodeOverheadBytes + hashes.byteLength + offsets.byteLength,
);

/** The chunks that overlap the range, in order. Throws `corrupt` for a node that is missing or does not fit its parent. */
export async function locateChunks(
  store: Pick<BlobStore, 'open'>,
  manifest: Manifest,
  { start, end }: ByteRange,
  cachesNodes = manifest.chunkCount >= cachedManifestChunksCountMin,
): Promise<LocatedChunk[]> {
  const chunks: LocatedChunk[] = [];
  const visit = async (hash: BlobHash, origin: number, bytes: number, level?: number) => {
    const key = hashKey(hash);
    let node = recent.get(key);
    if (node === undefined) {
      node = compact(await loadManifestNode(store, hash));
      if (cachesNodes) recent.set(key, node);
    }
    const { hashes, offsets } = node;
    const rows = offsets.length - 1;
    if (offsets[rows] !== bytes || (level ?? node.level) !== node.level) {
      throw damagedContent(`manifest node ${formatHash(hash)} does not match its parent`);
    }
    for (let row = 0; row < rows && origin + offsets[row]! < end; row++) {
      if (origin + offsets[row + 1]! <= start) continue;
      const child = toHash(hashes.subarray(hashLength * row, hashLength * (row + 1)));
      const offset = origin + offsets[row]!;
      const size = offsets[row + 1]! - offsets[row]!;
      if (node.level === 0) chunks.push({ digest: toDigest(child, size), offset });
      else await visit(child, offset, size, node.level - 1);
    }
  };
  if (start < end) await visit(manifest.root, 0, manifest.bytes);
  return chunks;
}

function compact(node: ManifestNode): CompactNode {
  const rows =
    'chunks' in node
      ? node.chunks.map(({ digest }) => digest)
      : node.children.map((child) => ({ hash: child.node, size: child.bytes }));
  const hashes = new Uint8Array(hashLength * rows.length);
  const offsets = new Float64Array(rows.length + 1);
  for (const [row, { hash, size }] of rows.entries()) {
    hashes.set(hash, hashLength * row);
    offsets[row + 1] = offsets[row]! + size;
  }
  return { level: node.level, hashes, offsets };
}
