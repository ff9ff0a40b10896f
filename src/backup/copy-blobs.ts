// Copies blobs from one store to another, small ones together, and passes over those that are there. Whoever stores them checks
// their bytes against their digests. A blob that cannot be read where it comes from does not hold up the others.

import { allDone } from '../base/async/all-done.js';
import { refuseWhenCanceled } from '../base/async/interruptible.js';
import { blobPieces } from '../base/blob-pieces.js';
import type { BlobStore, NamedBlob } from '../base/blob-store.js';
import { concatBytes } from '../base/bytes.js';
import { type Digest, formatHash } from '../base/digest.js';
import { CairnError, type ErrorCode } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { HashSet } from '../store/gc/hash-set.js';

/** Undefined: the blob is missing. An error: it is there, and cannot be read. */
type Loss = CairnError | undefined;

export interface BlobReader {
  /** For each digest, in order, the blob's bytes, or why there are none. Together they have at most `batchReadBytesMax`. */
  readSmall(digests: readonly Digest[]): Promise<(Uint8Array | Loss)[]>;
  read(digest: Digest): AsyncIterable<Uint8Array>;
}

export interface CopyDeps {
  readonly from: BlobReader;
  readonly to: Pick<BlobStore, 'stat' | 'write' | 'writeMany'>;
  /** Copies become parts. Otherwise they are kept for their own sake. */
  readonly collectable: true | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Told of all blobs as they are looked at, and of those that were copied. */
  readonly progress: CopyProgress;
  /** Told of each blob that is lacking, and could not be copied. */
  readonly onLost: (blob: Digest, loss: Loss) => void;
}

export interface CopyProgress {
  expect(bytes: number): void;
  advance(bytes: number): void;
}

/** What was lacking. */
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
        refuseWhenCanceled(deps.signal);
        const { blobs, bytes } = await copyBatch(deps, next.value);
        total.blobs += blobs;
        total.bytes += bytes;
      }
    } catch (error) {
      // The others find no more to do.
      await batches.return(undefined);
      throw error;
    }
  };
  await allDone(Array.from({ length: limits.backupCopiesConcurrencyMax }, copy));
  return total;
}

/** Passes the digests on, and adds each to `hashes`. */
export async function* noting(digests: AsyncIterable<Digest>, hashes: HashSet): AsyncGenerator<Digest> {
  for await (const digest of digests) {
    hashes.add(digest.hash);
    yield digest;
  }
}

/** Stores blobs that are in memory. Fails as the first of them does that fails. */
export async function storeAll(
  store: Pick<BlobStore, 'writeMany'>,
  blobs: readonly NamedBlob[],
  collectable: true | undefined,
): Promise<void> {
  for (const outcome of await store.writeMany(blobs, { collectable })) if (outcome instanceof CairnError) throw outcome;
}

/** Reads from a store. */
export function readerOf(store: Pick<BlobStore, 'open'>): BlobReader {
  async function* read({ hash }: Digest) {
    const handle = await store.open(hash);
    if (handle === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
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

/** A blob that is larger than `batchReadBytesMax` is alone in its batch. */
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
    for (const [index, read] of (await readTogether(from, missing)).entries()) {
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
    // What the other store says of its own disk is no loss.
    if (failed === undefined) throw error;
    onLost(digest, lossIn(failed.error));
  });
}

/** One that cannot be read may spoil the answer for all. Then each is asked for by itself. */
async function readTogether(from: BlobReader, digests: readonly Digest[]): Promise<(Uint8Array | Loss)[]> {
  if (digests.length === 0) return [];
  try {
    return await from.readSmall(digests);
  } catch (error) {
    const loss = lossIn(error);
    if (digests.length === 1) return [loss];
    const found: (Uint8Array | Loss)[] = [];
    // A server that has noticed the damage takes the blob for missing from then on.
    for (const digest of digests) found.push((await readTogether(from, [digest]))[0] ?? loss);
    return found;
  }
}

/** What a server says of a blob that its disk cannot read comes as `internal` from a batch. */
const ofBlobs: readonly ErrorCode[] = ['corrupt', 'storage', 'internal'];

/** Throws errors that say nothing about the blob. */
function lossIn(error: unknown): Loss {
  if (!(error instanceof CairnError)) throw error;
  if (error.code === 'not_found') return undefined;
  if (ofBlobs.includes(error.code)) return error;
  throw error;
}
