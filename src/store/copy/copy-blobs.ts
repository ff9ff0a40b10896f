// Copies blobs in their stored form, for backfills, backups, restores and moves: a compressed blob as its frames, and a
// chunked blob as the chunks that the target lacks, and then its record. Blobs that the target has are skipped, so an
// interrupted copy resumes. An unreadable blob is reported, and does not stop the copy.
//
// A copy hashes each chunk once: when it arrives, or else when the first blob relies on the target's own copy of it.
//
// The caller must keep the target from collecting chunks that no record claims yet, as by a hold.

import { inBatches } from '../../base/async/in-batches.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import { TaskGroup } from '../../base/async/task-group.js';
import { type BlobHash, type Digest, hashesEqual, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { Collectable } from '../../base/store/blob-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { manifestNodes } from '../../format/chunk/manifest-nodes.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import { HashSet } from '../gc/hash-set.js';
import { copyCompressed, copyPlain, type TransferDeps } from './copy-content.js';
import { type CopySource, type Loss, lossIn } from './copy-source.js';
import type { StoredForm } from './stored-forms.js';

/** Blobs that a copy looks up with one call, and the batches that it transfers concurrently. */
const copyPageCountMax = 1024;
const copyBatchesConcurrencyMax = 4;
/** Chunks that the target verifies in one call. */
const verifiedPageCountMax = 64;
/** How often a copy replaces lost chunks of a blob, before it copies the blob plain. */
const chunkedCopyRoundsCountMax = 4;

export interface CopyDeps extends TransferDeps {
  /** Stores the blobs as collectable rather than standalone. */
  readonly collectable: true | undefined;
  readonly progress?: CopyProgress | undefined;
  /** The chunks that the target has verified. A job that makes several copies passes the same set to each. */
  readonly verified?: HashSet | undefined;
}

interface Copy extends CopyDeps {
  readonly verified: HashSet;
  /** The blobs are the chunks and nodes of a manifest. */
  readonly areChunks?: true;
}

/** Counts the uncompressed size of what is transferred. */
export interface CopyProgress {
  expect(bytes: number): void;
  advance(bytes: number): void;
}

/** The blobs that the target lacked, without the chunks that were cut from others. */
export interface Copied {
  readonly blobs: number;
  readonly bytes: number;
}

/** Blobs of the same form. A chunked blob, or one larger than `batchReadBytesMax`, has a batch of its own. */
interface Batch {
  readonly digests: Digest[];
  readonly collectable: Collectable | undefined;
  readonly isCompressed: boolean;
  readonly manifest: Manifest | undefined;
  readonly isSuspect: true | undefined;
  bytes: number;
}

export function copyBlobs(deps: CopyDeps, digests: AsyncIterable<Digest> | Iterable<Digest>): Promise<Copied> {
  return copyAll({ ...deps, verified: deps.verified ?? new HashSet() }, digests);
}

async function copyAll(deps: Copy, digests: AsyncIterable<Digest> | Iterable<Digest>): Promise<Copied> {
  const total = { blobs: 0, bytes: 0 };
  const copies = new TaskGroup(copyBatchesConcurrencyMax);
  // Versions of a blob take turns, so that their common chunks are transferred once.
  const chunksLock = new Semaphore(1);
  try {
    for await (const page of inBatches(digests, copyPageCountMax)) {
      throwIfCanceled(deps.signal);
      const missing = await findMissing(deps, page);
      const batches = batchesOf(deps, missing, missing.length === 0 ? [] : await deps.from.forms?.describe(missing));
      const [whole, chunked] = [
        batches.filter(({ manifest }) => !manifest),
        batches.filter(({ manifest }) => manifest),
      ];
      for (const { bytes } of whole) deps.progress?.expect(bytes);
      for (const batch of whole) await copies.start(() => copyWhole(deps, batch));
      // The blobs in flight may be their chunks.
      if (chunked.length > 0) await copies.drain();
      for (const batch of chunked) await copies.start(() => copyChunked(deps, batch, chunksLock));
      if (chunked.length > 0) await copies.drain();
      for (const batch of batches.filter(({ collectable }) => collectable !== 'chunk')) {
        total.blobs += batch.digests.length;
        total.bytes += batch.bytes;
      }
    }
  } finally {
    await copies.drain();
  }
  return total;
}

async function findMissing({ to, collectable, verified, areChunks }: Copy, page: readonly Digest[]): Promise<Digest[]> {
  const asked = areChunks ? page.filter(({ hash }) => !verified.has(hash)) : page;
  const missing: Digest[] = [];
  for await (const some of inBatches(asked, areChunks ? verifiedPageCountMax : copyPageCountMax)) {
    const hashes = some.map(({ hash }) => hash);
    const stats = await to.stat(hashes, { intent: collectable ? 'hold' : 'keep', verifies: areChunks });
    for (const [at, digest] of some.entries()) {
      if (stats[at] === undefined) missing.push(digest);
      else if (areChunks) verified.add(digest.hash);
    }
  }
  return [...new Map(missing.map((digest) => [hashKey(digest.hash), digest])).values()];
}

function batchesOf(
  deps: CopyDeps,
  digests: readonly Digest[],
  forms: readonly (StoredForm | undefined)[] = [],
): Batch[] {
  const batches: Batch[] = [];
  /** The batches that can still grow, by form. */
  const open = new Map<string, Batch>();
  for (const [index, digest] of digests.entries()) {
    const form = forms[index];
    const collectable = deps.collectable && form?.isChunk ? 'chunk' : deps.collectable;
    const isCompressed = deps.to.writeFramed !== undefined && form?.isCompressed === true;
    const manifest = deps.to.storeChunked && form?.manifest;
    const name = `${collectable} ${isCompressed}`;
    let batch = manifest === undefined ? open.get(name) : undefined;
    if (batch === undefined || batch.bytes + digest.size > clientLimits.batchReadBytesMax) {
      batch = { digests: [], collectable, isCompressed, manifest, isSuspect: form?.isSuspect, bytes: 0 };
      batches.push(batch);
      if (manifest === undefined) open.set(name, batch);
    }
    batch.digests.push(digest);
    batch.bytes += digest.size;
  }
  return batches;
}

async function copyWhole(deps: Copy, { digests, collectable, isCompressed, bytes }: Batch): Promise<void> {
  throwIfCanceled(deps.signal);
  const copied = new Set(digests);
  const onLost = (digest: Digest, loss: Loss) => {
    copied.delete(digest);
    deps.onLost(digest, loss);
  };
  await (isCompressed ? copyCompressed : copyPlain)({ ...deps, collectable, onLost }, digests);
  if (deps.areChunks || collectable === 'chunk') for (const { hash } of copied) deps.verified.add(hash);
  deps.progress?.advance(bytes);
}

/** Falls back to a plain copy, which also decides whether the blob is lost. */
async function copyChunked(deps: Copy, batch: Batch, lock: Semaphore): Promise<void> {
  const { digests, manifest, collectable, isSuspect } = batch;
  const { from, to, signal } = deps;
  const digest = digests[0]!;
  const losses = new Map<Digest, Loss>();
  let lostChunk: BlobHash | undefined;
  // The target may have lost a chunk since it verified it. The next round therefore looks up all chunks again.
  for (let round = 0; round < (to.hasChunks ? 1 : chunkedCopyRoundsCountMax); round++) {
    throwIfCanceled(signal);
    const onLost = (loss: Loss) => void losses.set(digest, losses.get(digest) ?? loss);
    const parts: Copy = {
      ...deps,
      collectable: true,
      areChunks: true,
      verified: round === 0 ? deps.verified : new HashSet(),
      onLost({ hash }, loss) {
        lostChunk ??= hash;
        onLost(loss);
      },
    };
    if (!to.hasChunks) await lock.run(() => copyAll(parts, chunksAndNodes(from, manifest!, onLost)));
    if (losses.size > 0) break;
    try {
      return await to.storeChunked!(digest, manifest!, { collectable, signal, isSuspect });
    } catch (error) {
      // The target cannot read a node or a chunk, which nevertheless counts as present.
      if (errorCode(error) === 'storage') break;
      if (!['corrupt', 'conflict', 'digest_mismatch'].includes(errorCode(error))) throw error;
    }
  }
  const loss = lostChunk && (await readAtChunk(from, digest, manifest!, lostChunk).catch(lossIn));
  if (loss !== undefined) return deps.onLost(digest, loss);
  await copyPlain({ ...deps, collectable }, digests, losses).catch((cause: unknown) => {
    if (!isSuspect || errorCode(cause) !== 'digest_mismatch') throw cause;
    deps.onLost(digest, new CairnError('corrupt', "the blob's chunks have another hash", { cause }));
  });
}

/** Reads the blob where it has this chunk. A plain copy would read all that comes before, to meet the same error. */
async function readAtChunk(from: CopySource, blob: Digest, manifest: Manifest, chunk: BlobHash): Promise<undefined> {
  const handle = await from.open(blob.hash);
  if (handle === undefined) return;
  try {
    for await (const { digest, offset } of new ManifestReader(from, manifest).chunksFrom(0)) {
      if (!hashesEqual(digest.hash, chunk)) continue;
      for await (const _ of blobPieces(handle, { start: offset, end: offset + digest.size }));
      return;
    }
  } finally {
    await handle.close();
  }
}

/** Calls `onLost` and ends if a node is missing or unreadable. */
async function* chunksAndNodes(
  from: CopySource,
  { root }: Manifest,
  onLost: (loss: Loss) => void,
): AsyncGenerator<Digest> {
  // A manifest does not record the sizes of its nodes.
  let opened: Digest | undefined;
  const open = async (hash: BlobHash) => {
    const handle = await from.open(hash);
    opened = handle?.digest;
    return handle;
  };
  try {
    for await (const { node } of manifestNodes({ open }, root)) {
      if (node === undefined) return onLost(opened && new CairnError('corrupt', "the blob's manifest is damaged"));
      yield opened!;
      if ('chunks' in node) yield* node.chunks.map(({ digest }) => digest);
    }
  } catch (error) {
    onLost(lossIn(error));
  }
}
