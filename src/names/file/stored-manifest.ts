// Admits a manifest whose nodes and chunks a client has stored itself: a manifest that passes can be read as a file. Each distinct node
// is read once, and the size of the file that the manifest expands to is limited here, for all later readers.

import type { BlobStore } from '../../base/blob-store.js';
import { type BlobHash, formatHash, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import type { ManifestNode } from '../../format/chunk/manifest-node.js';
import { manifestNodes } from '../../format/chunk/manifest-nodes.js';
import { loadManifestNode } from '../../format/chunk/manifest-reader.js';

type Store = Pick<BlobStore, 'open' | 'stat'>;

/** What a parent states about a child. */
type Summary = Pick<ManifestNode, 'level' | 'bytes' | 'chunkCount'>;

/**
 * `failed_precondition` if the blob is no manifest, or a blob that it lists is missing or has another size. `too_large` beyond
 * `storedFileChunksCountMax` or `storedFileBytesMax`. The SHA-256 of chunks is taken as the client states it.
 */
export async function storedManifest(store: Store, root: BlobHash, signal?: AbortSignal): Promise<Manifest> {
  const { level, bytes, chunkCount } = await loadRoot(store, root);
  const summaries = new Map<string, Summary>([[hashKey(root), { level, bytes, chunkCount }]]);
  /** A node and all parents that name it must agree. */
  const agree = (hash: BlobHash, stated: Summary) => {
    const known = summaries.get(hashKey(hash));
    if (known === undefined) summaries.set(hashKey(hash), stated);
    else if (known.level !== stated.level || known.bytes !== stated.bytes || known.chunkCount !== stated.chunkCount) {
      throw new CairnError('failed_precondition', `${formatHash(hash)} is another node than its parent says`);
    }
  };
  for await (const { hash, node } of manifestNodes(store, root, { signal })) {
    if (node === undefined) {
      throw new CairnError('failed_precondition', `${formatHash(hash)} is missing, or is no node of a manifest`);
    }
    agree(hash, node);
    if ('parts' in node) {
      for (const part of node.parts) {
        agree(part.node, { level: node.level - 1, bytes: part.bytes, chunkCount: part.chunkCount });
      }
    }
    await refuseMissing(store, [{ hash }, ...('chunks' in node ? node.chunks.map(({ digest }) => digest) : [])]);
  }
  return { root, bytes, chunkCount };
}

async function loadRoot(store: Store, root: BlobHash): Promise<ManifestNode> {
  const node = await loadManifestNode(store, root).catch((cause: unknown) => {
    if (errorCode(cause) !== 'corrupt') throw cause;
    throw new CairnError('failed_precondition', (cause as Error).message, { cause });
  });
  if ('parts' in node && node.parts.length < 2) {
    throw new CairnError('failed_precondition', `${formatHash(root)} is a root above a root`);
  }
  if (node.chunkCount > limits.storedFileChunksCountMax || node.bytes > limits.storedFileBytesMax) {
    const most = `${limits.storedFileChunksCountMax} chunks and ${limits.storedFileBytesMax} bytes`;
    throw new CairnError(
      'too_large',
      `the manifest lists ${node.chunkCount} chunks of ${node.bytes} bytes in all; the limits are ${most}`,
    );
  }
  return node;
}

/** Nodes come without a size: their parents do not state one. */
async function refuseMissing(store: Store, blobs: readonly { hash: BlobHash; size?: number }[]): Promise<void> {
  const found = await store.stat(
    blobs.map(({ hash }) => hash),
    { intent: 'hold' },
  );
  const missing = blobs.find(({ size }, index) => {
    const stat = found[index];
    return stat === undefined || stat.size !== (size ?? stat.size);
  });
  if (missing === undefined) return;
  const name = formatHash(missing.hash);
  throw new CairnError('failed_precondition', `${name}, a part of the file, is missing: store it first`);
}
