// The content of a tree's tar archive: the whole tree, one directory, or some of a directory's children.

import { inBatches } from '../../../base/async/in-batches.js';
import { type Digest, formatHash, hashHex } from '../../../base/digest.js';
import { CairnError, lostContent } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { FileItem, TreeItem } from '../../../format/tree/tree-item.js';
import type { TreeReader } from '../../../format/tree/tree-reader.js';
import { ReadAhead, type ReadAheadDeps } from '../../flow/read-ahead.js';
import type { BodyPieces } from '../response.js';
import { tarArchive } from '../tar-archive.js';

/** Part of the ETag. Increment it when the same tree produces different bytes. */
export const archiveVersion = 1;

/** See `tarArchive`. Throws `not_found` if a blob is missing. */
export function archiveItems(
  store: BlobStore,
  items: AsyncIterable<TreeItem>,
  signal: AbortSignal,
  memory: ReadAheadDeps,
): AsyncGenerator<Uint8Array, void, undefined> {
  return tarArchive<FileItem>(items, ({ digest }) => openBlob(store, digest, signal, memory), signal);
}

/** Yields entries with paths relative to the directory. Throws `not_found` if it lacks a child that `only` names. */
export async function* selectItems(
  reader: TreeReader,
  directory: string,
  only: readonly string[] | undefined,
): AsyncGenerator<TreeItem> {
  const prefix = directory === '' ? '' : `${directory}/`;
  for (const path of only?.map((name) => prefix + name) ?? [directory]) {
    let exists = path === '';
    for await (const item of reader.items({ path })) {
      exists = true;
      if (item.path !== directory) yield { ...item, path: item.path.slice(prefix.length) };
    }
    if (!exists) throw new CairnError('not_found', `${JSON.stringify(path)} not found in the tree`);
  }
}

/** Throws `corrupt` unless the store has the content of each file. */
export async function refuseMissingFiles(store: BlobStore, items: AsyncIterable<TreeItem>): Promise<void> {
  for await (const batch of inBatches(items, callLimits.lookupSliceCountMax)) {
    const digests = batch.flatMap((item) => (item.kind === 'file' ? item.digest : []));
    const found = await store.stat(digests.map(({ hash }) => hash));
    const missing = digests.find(({ size }, index) => found[index]?.size !== size);
    if (missing !== undefined) throw lostContent(`the tree is incomplete: blob ${hashHex(missing.hash)} is missing`);
  }
}

async function openBlob(
  store: BlobStore,
  digest: Digest,
  signal: AbortSignal,
  { budget, clock }: ReadAheadDeps,
): Promise<BodyPieces> {
  const handle = await store.open(digest.hash);
  if (handle?.digest.size !== digest.size) {
    await handle?.close();
    throw lostContent(`blob ${formatHash(digest.hash)} of ${digest.size} bytes is missing`);
  }
  const pieces = new ReadAhead(handle, [{ start: 0, end: digest.size }], signal, { budget, clock });
  return { next: () => pieces.next(), close: () => pieces.settle().then(() => handle.close()) };
}
