// Fetches blobs from other replicas, with bounded concurrency. Large blobs are streamed one by one, and small blobs
// from the same node are batched.

import { allDone } from '../../../base/async/all-done.js';
import { throwIfCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import type { Semaphore } from '../../../base/async/semaphore.js';
import { blobPieces } from '../../../base/blob-pieces.js';
import type { Collectable } from '../../../base/blob-store.js';
import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import type { LocalReplica, Recording } from '../replica/local-replica.js';
import type { HeldBlob } from './compare-partition.js';

export interface CopyBlobsDeps {
  readonly map: Pick<ClusterMap, 'distance'>;
  readonly nodes: Pick<NodeStores, 'call' | 'isBackedOff'>;
  readonly local: Pick<LocalReplica, 'writeCopy' | 'writeCopies' | 'delete'>;
  /** Reads small blobs from a node, in order. An entry is undefined if the node lacks the blob. */
  readMany(nodeId: string, digests: readonly Digest[]): Promise<(Uint8Array | undefined)[]>;
  /** The rate limiter: resolves when this many more bytes may be transferred. */
  throttle(bytes: number, signal: AbortSignal | undefined): Promise<void>;
  /** Limits concurrent transfers across all of this node's moves. */
  readonly transfers: Semaphore;
}

/** One large blob, or several small ones with the same nearest node. */
interface Batch {
  readonly nodeId: string;
  readonly collectable: Collectable | undefined;
  readonly blobs: HeldBlob[];
  bytes: number;
}

/**
 * Returns the blobs that were copied. Skips those that were written or deleted since the recording began, and those
 * that no node has any more. `standalone` has the `hashKey` of each blob that must be stored as standalone.
 */
export async function copyBlobs(
  deps: CopyBlobsDeps,
  blobs: readonly HeldBlob[],
  { recording, standalone }: { readonly recording: Recording; readonly standalone: ReadonlySet<string> },
  signal: AbortSignal | undefined,
): Promise<Digest[]> {
  const isDeleted = ({ hash }: Digest) => recording.deleted.has(hashKey(hash));
  const isWanted = ({ digest }: HeldBlob) => !isDeleted(digest) && !recording.written.has(hashKey(digest.hash));
  let hasFailed = false;
  const copy = async (batch: Batch) => {
    throwIfCanceled(signal);
    if (hasFailed) return [];
    try {
      const copied = await copyBatch(deps, { ...batch, blobs: batch.blobs.filter(isWanted) }, signal);
      // A cluster-wide delete may have overtaken the transfer.
      const gone = copied.filter(isDeleted).map(({ hash }) => hash);
      if (gone.length > 0) await deps.local.delete(gone);
      return copied;
    } catch (error) {
      hasFailed = true;
      throw error;
    }
  };
  const chunks = await findChunks(
    deps,
    blobs.filter(({ digest }) => !standalone.has(hashKey(digest.hash))),
  );
  const isCollectable = (hash: BlobHash) =>
    standalone.has(hashKey(hash)) ? undefined : chunks.has(hashKey(hash)) ? 'chunk' : true;
  const copying = batchesOf(deps, blobs, isCollectable).map(async (batch) => {
    // Throttle before taking a permit, so that a throttled move does not block a repair.
    await unlessCanceled(deps.throttle(batch.bytes, signal), signal);
    return deps.transfers.run(() => copy(batch));
  });
  return (await allDone<Digest[][]>(copying)).flat();
}

/** The `hashKey`s of the chunks that were cut from blobs. A wrong result only skews the usage, so errors are ignored. */
async function findChunks({ nodes }: CopyBlobsDeps, blobs: readonly HeldBlob[]): Promise<ReadonlySet<string>> {
  const chunks = new Set<string>();
  for (const nodeId of new Set(blobs.map(({ holders }) => holders[0]!))) {
    const hashes = blobs.filter(({ holders }) => holders[0] === nodeId).map(({ digest }) => digest.hash);
    const stats = await nodes.call(nodeId, (store) => store.stat(hashes, { withoutChunks: true })).catch(() => []);
    for (const [at, stat] of stats.entries()) if (stat === undefined) chunks.add(hashKey(hashes[at]!));
  }
  return chunks;
}

function batchesOf(
  deps: CopyBlobsDeps,
  blobs: readonly HeldBlob[],
  isCollectable: (hash: BlobHash) => Collectable | undefined,
): Batch[] {
  const batches: Batch[] = [];
  /** The batches that can still grow, by node and kind of blob. */
  const open = new Map<string, Batch>();
  for (const blob of blobs) {
    const { hash, size } = blob.digest;
    const [nodeId] = holdersOf(deps, blob);
    const collectable = isCollectable(hash);
    const isSmall = size <= limits.packedBlobBytesMax;
    const name = `${collectable} ${nodeId}`;
    const batch = isSmall ? open.get(name) : undefined;
    if (batch !== undefined && batch.bytes + size <= limits.copyBatchBytesMax) {
      batch.blobs.push(blob);
      batch.bytes += size;
      continue;
    }
    const next = { nodeId: nodeId!, collectable, blobs: [blob], bytes: size };
    batches.push(next);
    if (isSmall) open.set(name, next);
  }
  return batches;
}

/** Nearest first, with backed-off nodes last. */
function holdersOf({ map, nodes }: CopyBlobsDeps, { holders }: HeldBlob): string[] {
  const cost = (nodeId: string) => map.distance(nodeId) + (nodes.isBackedOff(nodeId) ? 8 : 0);
  return [...holders].sort((a, b) => cost(a) - cost(b));
}

async function copyBatch(deps: CopyBlobsDeps, batch: Batch, signal: AbortSignal | undefined): Promise<Digest[]> {
  const { blobs, collectable } = batch;
  const copied = blobs.length > 1 ? await copyTogether(deps, batch, signal) : [];
  for (const blob of blobs) {
    if (copied.includes(blob.digest)) continue;
    if (await copyOne(deps, blob, collectable, signal)) copied.push(blob.digest);
  }
  return copied;
}

/** Returns the blobs that were copied. The caller retries the rest one by one, on all their holders. */
async function copyTogether(
  { local, readMany }: CopyBlobsDeps,
  { nodeId, collectable, blobs }: Batch,
  signal: AbortSignal | undefined,
): Promise<Digest[]> {
  const digests = blobs.map(({ digest }) => digest);
  const read = await readMany(nodeId, digests).catch(() => []);
  const found = digests.flatMap((digest, at) => {
    const bytes = read[at];
    return bytes === undefined ? [] : [{ digest, bytes }];
  });
  const results = await local.writeCopies(found, { collectable, signal });
  return found.flatMap(({ digest }, at) => (results[at] instanceof CairnError ? [] : [digest]));
}

/** Returns false if no node has the blob any more. */
async function copyOne(
  deps: CopyBlobsDeps,
  blob: HeldBlob,
  collectable: Collectable | undefined,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { nodes, local } = deps;
  const { digest } = blob;
  let failure: unknown;
  for (const nodeId of holdersOf(deps, blob)) {
    throwIfCanceled(signal);
    try {
      const handle = await nodes.call(nodeId, (store) => store.open(digest.hash));
      if (handle === undefined) continue;
      try {
        await local.writeCopy(blobPieces(handle), { expect: digest, collectable, signal });
        return true;
      } finally {
        await handle.close();
      }
    } catch (error) {
      throwIfCanceled(signal);
      failure = error;
    }
  }
  if (failure !== undefined) throw failure;
  return false;
}
