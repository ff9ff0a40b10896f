// Validates a manifest whose nodes and chunks a client stored itself, so that it can be read as a file. Each distinct
// node is read once. The expanded size is limited here, which protects all later readers.

import { type BlobHash, formatHash, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { gib } from '../../base/units.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import type { ManifestNode } from '../../format/chunk/manifest-node.js';
import { manifestNodes } from '../../format/chunk/manifest-nodes.js';
import { loadManifestNode } from '../../format/chunk/manifest-reader.js';

/** Largest file that a client-built manifest may describe: 64 TiB, in chunks of the default average size. */
const storedFileChunksCountMax = 512 ** 3;
const storedFileBytesMax = 64 * 1024 * gib;

type Store = Pick<BlobStore, 'open' | 'stat'>;

/** What a parent states about a child. */
type Summary = Pick<ManifestNode, 'level' | 'bytes' | 'chunkCount'>;

/**
 * Throws `failed_precondition` if the root is not a manifest, or a listed blob is missing or has another size. Throws
 * `too_large` above `storedFileChunksCountMax` or `storedFileBytesMax`. The chunks' SHA-256 values are not verified.
 */
export async function storedManifest(store: Store, root: BlobHash, signal?: AbortSignal): Promise<Manifest> {
  const { bytes, chunkCount } = await loadRoot(store, root);
  await checkStatedSizes(store, root, signal);
  return { root, bytes, chunkCount };
}

/** Throws `failed_precondition` unless every node and chunk exists, with the size that its parent states. */
export async function checkStatedSizes(store: Store, root: BlobHash, signal?: AbortSignal): Promise<void> {
  const summaries = new Map<string, Summary>();
  /** Checks that a node and all its parents agree on its summary. */
  const agree = (hash: BlobHash, stated: Summary) => {
    const known = summaries.get(hashKey(hash));
    if (known === undefined) summaries.set(hashKey(hash), stated);
    else if (known.level !== stated.level || known.bytes !== stated.bytes || known.chunkCount !== stated.chunkCount) {
      throw new CairnError(
        'failed_precondition',
        `manifest node ${formatHash(hash)} does not match its parent's entry`,
      );
    }
  };
  for await (const { hash, node } of manifestNodes(store, root, { signal })) {
    if (node === undefined) {
      throw new CairnError('failed_precondition', `${formatHash(hash)} is missing or is not a manifest node`);
    }
    agree(hash, node);
    if ('children' in node) {
      for (const part of node.children) {
        agree(part.node, { level: node.level - 1, bytes: part.bytes, chunkCount: part.chunkCount });
      }
    }
    await refuseMissing(store, [{ hash }, ...('chunks' in node ? node.chunks.map(({ digest }) => digest) : [])]);
  }
}

async function loadRoot(store: Store, root: BlobHash): Promise<ManifestNode> {
  const node = await loadManifestNode(store, root).catch((cause: unknown) => {
    if (errorCode(cause) !== 'corrupt') throw cause;
    throw new CairnError('failed_precondition', (cause as Error).message, { cause });
  });
  if ('children' in node && node.children.length < 2) {
    throw new CairnError(
      'failed_precondition',
      `manifest root ${formatHash(root)} is a branch with fewer than two children`,
    );
  }
  if (node.chunkCount > storedFileChunksCountMax || node.bytes > storedFileBytesMax) {
    const most = `${storedFileChunksCountMax} chunks and ${storedFileBytesMax} bytes`;
    throw new CairnError(
      'too_large',
      `the manifest lists ${node.chunkCount} chunks of ${node.bytes} bytes in all; the limits are ${most}`,
    );
  }
  return node;
}

/** `size` is absent for manifest nodes, because parents do not record it. */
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
  throw new CairnError('failed_precondition', `blob ${name} of the file is missing: store it first`);
}
