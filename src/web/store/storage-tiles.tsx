// The logical and stored size of the data, and their difference, with what those mean on this backend.

import type { ComponentChildren } from 'preact';
import type { History } from '../../base/monitoring/history.js';
import { Tile, Tiles } from '../components/tiles.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';

export interface StorageTilesProps {
  readonly history: History;
  /** Further tiles. */
  readonly children: ComponentChildren;
}

export function StorageTiles({ history: { usage, namedBytes, backend, limitBytes }, children }: StorageTilesProps) {
  const { store: texts } = useTexts();
  const format = useFormat();
  const { blobs = 0, bytes: blobBytes = 0, storedBytes = blobBytes } = usage ?? {};
  // A lower bound: finding the blobs that no name references would take a walk of all trees and manifests.
  const bytes = Math.max(namedBytes ?? 0, blobBytes);
  // During a conversion, a blob and its chunks are both stored.
  const savedBytes = Math.max(0, bytes - storedBytes);
  // A node's limit is no limit for the whole cluster.
  const hasLimit = limitBytes !== undefined && backend !== 'replicated';
  const tile = (name: string, value: number, meaning: string, isKnown = true) => (
    <Tile name={name} value={usage && isKnown ? format.bytes(value) : undefined}>
      {usage && isKnown ? meaning : texts.unknown}
    </Tile>
  );
  return (
    <Tiles>
      {tile(texts.bytes, bytes, bytes > blobBytes ? texts.inNames(blobs) : texts.inBlobs(blobs))}
      {tile(
        texts.storedBytes,
        storedBytes,
        texts.storedIn[backend] + (hasLimit ? texts.limit(format.bytes(limitBytes)) : ''),
      )}
      {tile(
        texts.saved,
        savedBytes,
        savedBytes > 0 ? texts.savedBy(format.percent(savedBytes / bytes)) : texts.notSaved,
        namedBytes !== undefined,
      )}
      {usage?.deadBytes !== undefined && tile(texts.deadBytes, usage.deadBytes, texts.deadMeaning)}
      {children}
    </Tiles>
  );
}
