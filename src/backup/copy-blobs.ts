// Copies blobs between stores, batching small ones and skipping those that the destination has. The destination
// verifies each blob against its digest. An unreadable source blob is reported and does not stop the copy.

import { allDone } from '../base/async/all-done.js';
import { throwIfCanceled } from '../base/async/interruptible.js';
import { blobPieces } from '../base/blob-pieces.js';
import type { BlobStore, NamedBlob } from '../base/blob-store.js';
import { concatBytes } from '../base/bytes.js';
import { type Digest, formatHash } from '../base/digest.js';
import { CairnError, type ErrorCode } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { HashSet } from '../store/gc/hash-set.js';

/** Why a blob could not be read: undefined if it is missing, otherwise the read error. */
type Loss = CairnError | undefined;

export interface BlobReader {
  /** Returns the bytes or the `Loss` of each blob, in order. The sizes must total at most `batchReadBytesMax`. */
  readSmall(digests: readonly Digest[]): Promise<(Uint8Array | Loss)[]>;
  read(digest: Digest): AsyncIterable<Uint8Array>;
}

export interface CopyDeps {
  readonly from: BlobReader;
  readonly to: Pick<BlobStore, 'stat' | 'write' | 'writeMany'>;
  /** Stores the blobs as collectable rather than standalone. */
  readonly collectable: true | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly progress: CopyProgress;
  /** Called for each blob that the destination lacks and the source cannot supply. */
  readonly onLost: (blob: Digest, loss: Loss) => void;
}

export interface CopyProgress {
  expect(bytes: number): void;
  advance(bytes: number): void;
}

/** The blobs that the destination lacked. */
export interface Copied {
  readonly blobs: number;
  readonly bytes: number;
}

export async function copyBlobs(deps: CopyDeps, digests: AsyncIterable<Digest> | Iterable<Digest>): Promise<Copied> {
  const batches = batchesOf(digests);
  const total = { blobs: 0, bytes: 0 };
  const copy = async () => {
    try {
      for (let next = await batches.next(); !next.done; next = await batches.next()) {
        throwIfCanceled(deps.signal);
        const { blobs, bytes } = await copyBatch(deps, next.value);
        total.blobs += blobs;
        total.bytes += bytes;
      }
    } catch (error) {
      // Ends the shared iterator, so that the other workers stop too.
      await batches.return(undefined);
      throw error;
    }
  };
  await allDone(Array.from({ length: limits.backupCopiesConcurrencyMax }, copy));
  return total;
}

/** Yields the digests unchanged, adding each hash to `hashes`. */
export async function* addingTo(digests: AsyncIterable<Digest>, hashes: HashSet): AsyncGenerator<Digest> {
  for await (const digest of digests) {
    hashes.add(digest.hash);
    yield digest;
  }
}

/** Writes in-memory blobs in one batch, and throws the first error among the results. */
export async function storeAll(
  store: Pick<BlobStore, 'writeMany'>,
  blobs: readonly NamedBlob[],
  collectable: true | undefined,
): Promise<void> {
  for (const outcome of await store.writeMany(blobs, { collectable })) if (outcome instanceof CairnError) throw outcome;
}

export function readerOf(store: Pick<BlobStore, 'open'>): BlobReader {
  async function* read({ hash }: Digest) {
    const handle = await store.open(hash);
    if (handle === undefined) throw new CairnError('not_found', `blob ${formatHash(hash)} not found`);
    try {
      yield* blobPieces(handle);
    } finally {
      await handle.close();
    }
  }
  const readOne = async (digest: Digest) => {
    const pieces: Uint8Array[] = [];
    for await (const piece of read(digest)) pieces.push(piece);
    return concatBytes(pieces);
  };
  return { read, readSmall: (digests) => allDone(digests.map((digest) => readOne(digest).catch(lossIn))) };
}

/** A blob larger than `batchReadBytesMax` gets a batch of its own. */
async function* batchesOf(digests: AsyncIterable<Digest> | Iterable<Digest>): AsyncGenerator<Digest[], undefined> {
  let batch: Digest[] = [];
  let bytes = 0;
  for await (const digest of digests) {
    const isFull = batch.length === limits.backupBatchCountMax || bytes + digest.size > limits.batchReadBytesMax;
    if (isFull && batch.length > 0) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(digest);
    bytes += digest.size;
  }
  if (batch.length > 0) yield batch;
  return undefined;
}

async function copyBatch(deps: CopyDeps, batch: readonly Digest[]): Promise<Copied> {
  const { from, to, collectable, progress, onLost } = deps;
  const stats = await to.stat(
    batch.map(({ hash }) => hash),
    { intent: collectable ? 'hold' : 'keep' },
  );
  const missing = batch.filter((_, index) => stats[index] === undefined);
  const bytes = missing.reduce((sum, { size }) => sum + size, 0);
  progress.expect(bytes);
  if (bytes > limits.batchReadBytesMax) {
    await copyLarge(deps, missing[0]!);
  } else {
    const blobs: NamedBlob[] = [];
    for (const [index, read] of (await readBatch(from, missing)).entries()) {
      const digest = missing[index]!;
      if (read instanceof Uint8Array) blobs.push({ digest, bytes: read });
      else onLost(digest, read);
    }
    await storeAll(to, blobs, collectable);
  }
  progress.advance(bytes);
  return { blobs: missing.length, bytes };
}

async function copyLarge({ from, to, collectable, signal, onLost }: CopyDeps, digest: Digest): Promise<void> {
  let failed: { readonly error: unknown } | undefined;
  async function* read() {
    try {
      yield* from.read(digest);
    } catch (error) {
      failed = { error };
      throw error;
    }
  }
  await to.write(read(), { expect: digest, collectable, signal }).catch((error: unknown) => {
    // Only a read error means that the blob is lost. An error of the destination fails the copy.
    if (failed === undefined) throw error;
    onLost(digest, lossIn(failed.error));
  });
}

/** One unreadable blob can fail a whole batch read, so a failed batch is retried blob by blob. */
async function readBatch(from: BlobReader, digests: readonly Digest[]): Promise<(Uint8Array | Loss)[]> {
  if (digests.length === 0) return [];
  try {
    return await from.readSmall(digests);
  } catch (error) {
    const loss = lossIn(error);
    if (digests.length === 1) return [loss];
    const found: (Uint8Array | Loss)[] = [];
    // Once a server has detected the damage, it reports the blob as missing, so keep the first error.
    for (const digest of digests) found.push((await readBatch(from, [digest]))[0] ?? loss);
    return found;
  }
}

/** Includes `internal`, which is how a batch read reports a disk error on the server. */
const blobErrorCodes: readonly ErrorCode[] = ['corrupt', 'storage', 'internal'];

/** Rethrows errors that are not about the blob. */
function lossIn(error: unknown): Loss {
  if (!(error instanceof CairnError)) throw error;
  if (error.code === 'not_found') return undefined;
  if (blobErrorCodes.includes(error.code)) return error;
  throw error;
}
