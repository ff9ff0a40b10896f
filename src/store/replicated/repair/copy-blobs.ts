// Fetches copies of blobs from the nodes that have them, some at a time: a large one by itself, and small ones of a node together.

import { allDone } from '../../../base/async/all-done.js';
import { refuseWhenCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import type { Semaphore } from '../../../base/async/semaphore.js';
import { blobPieces } from '../../../base/blob-pieces.js';
import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import type { LocalReplica, Recording } from '../replica/local-replica.js';
import type { HeldBlob } from './compare-partition.js';

export interface CopyBlobsDeps {
  readonly map: Pick<ClusterMap, 'distance'>;
  readonly nodes: Pick<NodeStores, 'ask' | 'isResting'>;
  readonly own: Pick<LocalReplica, 'writeCopy' | 'writeCopies' | 'delete'>;
  /** The bytes of small blobs that a node has, in order; undefined for those that it lacks. */
  readMany(nodeId: string, digests: readonly Digest[]): Promise<(Uint8Array | undefined)[]>;
  /** Resolves when so many bytes more may be moved. */
  pace(bytes: number, signal: AbortSignal | undefined): Promise<void>;
  /** What all moves of this node share, so that there may be many of them. */
  readonly places: Semaphore;
}

/** Copies that are made together: one of a large blob, or some of small ones that are nearest on the same node. */
interface Batch {
  readonly nodeId: string;
  readonly collectable: true | undefined;
  readonly blobs: HeldBlob[];
  bytes: number;
}

/**
 * Returns those that were copied: what was stored or deleted since the recording began is left alone, and some may be gone. `kept` has the
 * `hashKey` of those that are more than parts.
 */
export async function copyBlobs(
  deps: CopyBlobsDeps,
  blobs: readonly HeldBlob[],
  { recording, kept }: { readonly recording: Recording; readonly kept: ReadonlySet<string> },
  signal: AbortSignal | undefined,
): Promise<Digest[]> {
  const isDeleted = ({ hash }: Digest) => recording.deleted.has(hashKey(hash));
  const isWanted = ({ digest }: HeldBlob) => !isDeleted(digest) && !recording.written.has(hashKey(digest.hash));
  let hasFailed = false;
  const copy = async (batch: Batch) => {
    refuseWhenCanceled(signal);
    if (hasFailed) return [];
    try {
      const copied = await copyBatch(deps, { ...batch, blobs: batch.blobs.filter(isWanted) }, signal);
      // Some may have been deleted everywhere while they were on their way.
      const gone = copied.filter(isDeleted).map(({ hash }) => hash);
      if (gone.length > 0) await deps.own.delete(gone);
      return copied;
    } catch (error) {
      hasFailed = true;
      throw error;
    }
  };
  const isPart = (hash: BlobHash) => (kept.has(hashKey(hash)) ? undefined : true);
  const copying = batchesOf(deps, blobs, isPart).map(async (batch) => {
    // Before it takes a place, so that a throttled move does not keep one from a repair.
    await unlessCanceled(deps.pace(batch.bytes, signal), signal);
    return deps.places.run(() => copy(batch));
  });
  return (await allDone<Digest[][]>(copying)).flat();
}

function batchesOf(
  deps: CopyBlobsDeps,
  blobs: readonly HeldBlob[],
  isPart: (hash: BlobHash) => true | undefined,
): Batch[] {
  const batches: Batch[] = [];
  /** Those that have room, by what their blobs have in common. */
  const open = new Map<string, Batch>();
  for (const blob of blobs) {
    const { hash, size } = blob.digest;
    const [nodeId] = holdersOf(deps, blob);
    const collectable = isPart(hash);
    const isSmall = size <= limits.packedBlobBytesMax;
    const name = `${collectable} ${nodeId}`;
    const batch = isSmall ? open.get(name) : undefined;
    if (batch !== undefined && batch.bytes + size <= limits.copiedTogetherBytesMax) {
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

/** The nearest first. A node that did not answer lately comes last. */
function holdersOf({ map, nodes }: CopyBlobsDeps, { holders }: HeldBlob): string[] {
  const cost = (nodeId: string) => map.distance(nodeId) + (nodes.isResting(nodeId) ? 8 : 0);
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

/** Returns those that were copied. What has failed is tried one by one, also at other nodes. */
async function copyTogether(
  { own, readMany }: CopyBlobsDeps,
  { nodeId, collectable, blobs }: Batch,
  signal: AbortSignal | undefined,
): Promise<Digest[]> {
  const digests = blobs.map(({ digest }) => digest);
  const read = await readMany(nodeId, digests).catch(() => []);
  const found = digests.flatMap((digest, at) => {
    const bytes = read[at];
    return bytes === undefined ? [] : [{ digest, bytes }];
  });
  const results = await own.writeCopies(found, { collectable, signal });
  return found.flatMap(({ digest }, at) => (results[at] instanceof CairnError ? [] : [digest]));
}

/** Returns false if nobody has the blob any more. */
async function copyOne(
  deps: CopyBlobsDeps,
  blob: HeldBlob,
  collectable: true | undefined,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { nodes, own } = deps;
  const { digest } = blob;
  let failure: unknown;
  for (const nodeId of holdersOf(deps, blob)) {
    refuseWhenCanceled(signal);
    try {
      const handle = await nodes.ask(nodeId, (store) => store.open(digest.hash));
      if (handle === undefined) continue;
      try {
        await own.writeCopy(blobPieces(handle), { expect: digest, collectable, signal });
        return true;
      } finally {
        await handle.close();
      }
    } catch (error) {
      refuseWhenCanceled(signal);
      failure = error;
    }
  }
  if (failure !== undefined) throw failure;
  return false;
}
