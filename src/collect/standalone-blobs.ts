// Finds the standalone blobs that no key or name references, which GC leaves and an erasure must account for. Nothing records
// whether a client has also stored a removed key's blob by its digest, so they are deleted only if the caller asks.

import type { BlobHash, Digest } from '../base/digest.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { type CacheKeyName, decodeCacheKey, lacksRemovalRecords } from '../names/cache-key/cache-key.js';
import type { ForEachPage } from '../names/cache-key/key-scan.js';
import type { Namespaces } from '../names/cache-key/namespaces.js';
import { type RemovedBlobs, removedBlobOf } from '../names/cache-key/removed-blobs.js';
import type { UnclassifiedBlobs } from '../names/cache-key/unclassified-blobs.js';
import { HashSet } from '../store/gc/hash-set.js';
import { CallbackMarks } from '../store/gc/marks.js';
import type { RetainingStore } from '../store/gc/retaining-store.js';
import { standalonePages } from '../store/gc/standalone-pages.js';
import type { FindChunks } from '../store/gc/usage.js';

/** Which of them to delete: those of removed keys and git-lfs objects, all, or none. */
export const standaloneChoices = ['removed', 'all', 'none'] as const;
export type StandaloneChoice = (typeof standaloneChoices)[number];

export interface StandaloneDeps {
  readonly store: Pick<BlobStore, 'list'>;
  readonly retaining: Pick<RetainingStore, 'findGarbage' | 'delete'>;
  readonly keys: Pick<Namespaces, 'scan' | 'forEachNeeded'>;
  readonly removedBlobs: Pick<RemovedBlobs, 'record'>;
  readonly unclassified: Pick<UnclassifiedBlobs, 'find'>;
  chunked(): Promise<FindChunks>;
  /** Whether GC may leave blobs of such a key. */
  hasStandaloneBlobs(key: CacheKeyName): boolean;
}

export interface BlobsTotal {
  blobs: number;
  bytes: number;
}

export interface StandaloneBlobs {
  readonly deleted: BlobsTotal;
  readonly left: BlobsTotal;
  /** The share of `left` that has removal records. */
  readonly removed: BlobsTotal;
  /** Whether a key was removed without such records, so that any blob may be one of its own. */
  readonly hasUnrecordedKeys: boolean;
  /** Whether a deleted blob had chunks, which may be standalone too. The next pass finds them. */
  readonly hasFreedChunks: boolean;
}

/** Reads all keys, and lists all blobs. */
export async function sweepStandalone(
  deps: StandaloneDeps,
  choice: StandaloneChoice | undefined,
  signal: AbortSignal | undefined,
): Promise<StandaloneBlobs> {
  const { needed, recorded, hasUnrecordedKeys } = await scanKeys(deps, signal);
  // An unclassified blob may be the only copy of a git-lfs object.
  const unclassified = choice === 'all' ? await deps.unclassified.find() : undefined;
  const isChosen = (hash: BlobHash) =>
    recorded.has(hash) ? choice === 'removed' || choice === 'all' : unclassified?.has(hash) === false;
  const none = () => ({ blobs: 0, bytes: 0 });
  const [deleted, left, removed] = [none(), none(), none()];
  let findChunks: FindChunks | undefined;
  let hasFreedChunks = false;
  for await (const page of unreferenced(deps, needed, signal)) {
    const chosen: BlobHash[] = [];
    for (const { hash, size } of page) {
      if (isChosen(hash)) chosen.push(hash);
      for (const total of isChosen(hash) ? [deleted] : recorded.has(hash) ? [left, removed] : [left]) {
        total.blobs++;
        total.bytes += size;
      }
    }
    if (chosen.length === 0) continue;
    findChunks ??= await deps.chunked();
    for (const hash of chosen) {
      const chunks: BlobHash[] = [];
      await findChunks(hash)?.mark(new CallbackMarks((chunk) => void chunks.push(chunk.slice() as BlobHash)));
      // Bazel uploads the chunks of a large output as standalone blobs.
      await deps.removedBlobs.record(chunks);
      hasFreedChunks ||= chunks.length > 0;
    }
    await deps.retaining.delete(chosen);
  }
  return { deleted, left, removed, hasUnrecordedKeys, hasFreedChunks };
}

async function scanKeys({ keys, hasStandaloneBlobs }: StandaloneDeps, signal: AbortSignal | undefined) {
  const [needed, recorded] = [new HashSet(), new HashSet()];
  let hasUnrecordedKeys = false;
  const scan: ForEachPage = (visit) =>
    keys.scan({ signal })((page) => {
      for (const { bytes } of page) {
        const record = bytes && decodeCacheKey(bytes);
        if (record === undefined || record.blob !== undefined) continue;
        const blob = removedBlobOf(record);
        if (blob !== undefined) recorded.add(blob);
        else hasUnrecordedKeys ||= lacksRemovalRecords(record) && hasStandaloneBlobs(record);
      }
      return visit(page);
    });
  await keys.forEachNeeded(scan, (blob) => void needed.add(blob));
  return { needed, recorded, hasUnrecordedKeys };
}

async function* unreferenced(
  { store, retaining }: StandaloneDeps,
  needed: HashSet,
  signal: AbortSignal | undefined,
): AsyncGenerator<readonly Digest[]> {
  for await (const page of standalonePages(store, signal)) {
    const keyless = page.filter(({ hash }) => !needed.has(hash));
    if (keyless.length === 0) continue;
    const unnamed = setOf(await retaining.findGarbage(keyless.map(({ hash }) => hash)));
    yield keyless.filter(({ hash }) => unnamed.has(hash));
  }
}

function setOf(hashes: readonly BlobHash[]): HashSet {
  const set = new HashSet();
  for (const hash of hashes) set.add(hash);
  return set;
}
