// Paginates a manifest's chunks. The default and maximum page size is `uploadChunksListedCountMax`.

import { fileLimits } from '../../base/limits/file.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import type { Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import { ManifestReader, type PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { PageRequest } from './file-info.js';
import { type ResolvedPage, resolvePage } from './page.js';

export function chunksPage(request: PageRequest): ResolvedPage {
  const most = fileLimits.uploadChunksListedCountMax;
  return resolvePage(request, { pageSize: most, pageSizeMax: most });
}

/** Returns the chunks that an upload response lists. */
export function firstChunks(store: Pick<BlobStore, 'open'>, manifest: Manifest): Promise<PlacedChunk[]> {
  return listChunks(store, manifest, 0, fileLimits.uploadChunksListedCountMax);
}

/** Like `firstChunks`, but takes a small manifest's chunks from the builder that has just finished it. */
export async function firstChunksOfNew(
  store: Pick<BlobStore, 'open'>,
  manifest: Manifest,
  { soFar: { stored, open } }: Pick<ManifestBuilder, 'soFar'>,
): Promise<PlacedChunk[]> {
  return stored.length > 0 ? firstChunks(store, manifest) : placeChunks(open);
}

/** Numbers the first chunks of a file, and adds their offsets. */
export function placeChunks(chunks: readonly Chunk[]): PlacedChunk[] {
  let end = 0;
  return chunks.map((chunk, index) => {
    const offset = end;
    end += chunk.digest.size;
    return { index, offset, ...chunk };
  });
}

/** Returns at most `count` chunks, starting at index `from`. */
export async function listChunks(
  store: Pick<BlobStore, 'open'>,
  manifest: Manifest,
  from: number,
  count: number,
): Promise<PlacedChunk[]> {
  const chunks: PlacedChunk[] = [];
  if (from >= manifest.chunkCount) return chunks;
  for await (const chunk of new ManifestReader(store, manifest).chunksFrom(from)) {
    chunks.push(chunk);
    if (chunks.length === count) break;
  }
  return chunks;
}
