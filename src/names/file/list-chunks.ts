// Pages of a manifest's chunks. They are larger than those of other lists: `uploadChunksListedCountMax` by default and at most.

import type { BlobStore } from '../../base/blob-store.js';
import { limits } from '../../base/limits.js';
import type { Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import { ManifestReader, type PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { PageRequest } from './file-info.js';
import { type ResolvedPage, resolvePage } from './page.js';

export function chunksPage(request: PageRequest): ResolvedPage {
  const most = limits.uploadChunksListedCountMax;
  return resolvePage(request, { pageSize: most, pageSizeMax: most });
}

/** As many as the answer to an upload lists. */
export function firstChunks(store: Pick<BlobStore, 'open'>, manifest: Manifest): Promise<PlacedChunk[]> {
  return listChunks(store, manifest, 0, limits.uploadChunksListedCountMax);
}

/** The same for a manifest that this builder has finished. The chunks of a small one are still in memory. */
export async function firstChunksOfNew(
  store: Pick<BlobStore, 'open'>,
  manifest: Manifest,
  { soFar: { stored, open } }: Pick<ManifestBuilder, 'soFar'>,
): Promise<PlacedChunk[]> {
  if (stored.length > 0) return firstChunks(store, manifest);
  let end = 0;
  return open.map((chunk, index) => {
    const offset = end;
    end += chunk.digest.size;
    return { index, offset, ...chunk };
  });
}

/** At most `count` chunks, from the chunk with the number `from` on. */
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
