// Fetches blobs from other replicas in their stored form, with bounded concurrency and failover. Small blobs from the same
// node are batched. A chunked blob is only its record: its chunks arrive with their own partitions.

import { allDone } from '../../../base/async/all-done.js';
import { throwIfCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import type { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { storeLimits } from '../../../base/limits/store.js';
import { type CopyDeps, copyBlobs } from '../../copy/copy-blobs.js';
import { type CopySource, type Loss, sourceOver } from '../../copy/copy-source.js';
import { type CopyTarget, type StoreChunked, writeFramed } from '../../copy/copy-target.js';
import type { StoredForms } from '../../copy/stored-forms.js';
import type { NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import type { LocalReplica, Recording } from '../replica/local-replica.js';
import type { HeldBlob } from './compare-partition.js';

/** Small blobs are batched into one copy of up to this size. */
const copyBatchBytesMax = 1024 * 1024;

export interface FetchBlobsDeps {
  readonly map: Pick<ClusterMap, 'distance'>;
  readonly nodes: Pick<NodeStores, 'call' | 'isBackedOff'>;
  readonly local: Pick<LocalReplica, 'writeCopy' | 'writeCopies' | 'writeRecordCopy' | 'delete'>;
  formsAt(nodeId: string): StoredForms | undefined;
  /** Blobs in other forms are stored plain. */
  acceptedForms(): { readonly takesFrames: boolean; readonly storeChunked?: StoreChunked | undefined };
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
  readonly collectable: true | undefined;
  readonly blobs: HeldBlob[];
  bytes: number;
}

/**
 * Returns the blobs that were copied. Skips those that were written or deleted since the recording began, and those
 * that no node has any more. `standalone` has the `hashKey` of each blob that must be stored as standalone.
 */
export async function fetchBlobs(
  deps: FetchBlobsDeps,
  blobs: readonly HeldBlob[],
  { recording, standalone }: { readonly recording: Recording; readonly standalone: ReadonlySet<string> },
  signal: AbortSignal | undefined,
): Promise<Digest[]> {
  const isDeleted = ({ hash }: Digest) => recording.deleted.has(hashKey(hash));
  const isWanted = ({ digest }: HeldBlob) => !isDeleted(digest) && !recording.written.has(hashKey(digest.hash));
  // A cluster-wide delete may have overtaken a transfer, also one that failed halfway.
  const dropDeleted = async (sent: readonly HeldBlob[]) => {
    const gone = sent.filter(({ digest }) => isDeleted(digest)).map(({ digest }) => digest.hash);
    if (gone.length > 0) await deps.local.delete(gone);
  };
  let hasFailed = false;
  const copy = async (batch: Batch) => {
    throwIfCanceled(signal);
    if (hasFailed) return [];
    const wanted = batch.blobs.filter(isWanted);
    try {
      return await copyBatch(deps, { ...batch, blobs: wanted }, signal);
    } catch (error) {
      hasFailed = true;
      throw error;
    } finally {
      await dropDeleted(wanted);
    }
  };
  const isCollectable = (hash: BlobHash) => !standalone.has(hashKey(hash)) || undefined;
  const batches = batchesOf(deps, blobs, isCollectable);
  const recordsOnly = new Set<Digest>();
  for (const nodeId of new Set(batches.map(({ nodeId }) => nodeId))) {
    const digests = batches.filter((batch) => batch.nodeId === nodeId).map(({ blobs }) => blobs[0]!.digest);
    for (const digest of await findChunked(deps, nodeId, digests)) recordsOnly.add(digest);
  }
  const copying = batches.map(async (batch) => {
    // Throttle before taking a permit, so that a throttled move does not block a repair.
    if (!recordsOnly.has(batch.blobs[0]!.digest)) await unlessCanceled(deps.throttle(batch.bytes, signal), signal);
    return deps.transfers.run(() => copy(batch));
  });
  return (await allDone<Digest[][]>(copying)).flat();
}

/** Returns the blobs of which a fetch from that node would transfer only the record; none if the node does not respond. */
export async function findChunked(deps: FetchBlobsDeps, nodeId: string, digests: readonly Digest[]): Promise<Digest[]> {
  const large = digests.filter(({ size }) => size > storeLimits.packedBlobBytesMax);
  if (large.length === 0 || deps.acceptedForms().storeChunked === undefined) return [];
  const forms = await deps
    .formsAt(nodeId)
    ?.describe(large)
    .catch(() => undefined);
  return large.filter((_, at) => forms?.[at]?.manifest !== undefined);
}

function batchesOf(
  deps: FetchBlobsDeps,
  blobs: readonly HeldBlob[],
  isCollectable: (hash: BlobHash) => true | undefined,
): Batch[] {
  const batches: Batch[] = [];
  /** The batches that can still grow, by node and kind of blob. */
  const open = new Map<string, Batch>();
  for (const blob of blobs) {
    const { hash, size } = blob.digest;
    const [nodeId] = holdersOf(deps, blob);
    const collectable = isCollectable(hash);
    const isSmall = size <= storeLimits.packedBlobBytesMax;
    const name = `${collectable} ${nodeId}`;
    const batch = isSmall ? open.get(name) : undefined;
    if (batch !== undefined && batch.bytes + size <= copyBatchBytesMax) {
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
function holdersOf({ map, nodes }: FetchBlobsDeps, { holders }: HeldBlob): string[] {
  const cost = (nodeId: string) => map.distance(nodeId) + (nodes.isBackedOff(nodeId) ? 8 : 0);
  return [...holders].sort((a, b) => cost(a) - cost(b));
}

async function copyBatch(deps: FetchBlobsDeps, batch: Batch, signal: AbortSignal | undefined): Promise<Digest[]> {
  const { nodeId, blobs, collectable } = batch;
  const digests = blobs.map(({ digest }) => digest);
  const options = { collectable, signal };
  // What fails together is retried one by one, on all holders.
  const lost = blobs.length > 1 ? await copyFrom(deps, nodeId, digests, options).catch(() => undefined) : undefined;
  const copied: Digest[] = [];
  for (const blob of blobs) {
    if (lost?.has(blob.digest) === false || (await copyOne(deps, blob, options))) copied.push(blob.digest);
  }
  return copied;
}

type CopyOptions = Pick<CopyDeps, 'collectable' | 'signal'>;

/** Returns false if no node has the blob any more. */
async function copyOne(deps: FetchBlobsDeps, blob: HeldBlob, options: CopyOptions): Promise<boolean> {
  let failure: unknown;
  for (const nodeId of holdersOf(deps, blob)) {
    try {
      const lost = await copyFrom(deps, nodeId, [blob.digest], options);
      if (lost.size === 0) return true;
      failure = lost.get(blob.digest) ?? failure;
    } catch (error) {
      throwIfCanceled(options.signal);
      failure = error;
    }
  }
  if (failure !== undefined) throw failure;
  return false;
}

/** Returns the blobs that the node could not supply. */
async function copyFrom(deps: FetchBlobsDeps, nodeId: string, digests: readonly Digest[], options: CopyOptions) {
  const open = (hash: BlobHash) => deps.nodes.call(nodeId, (store) => store.open(hash));
  const source = sourceOver({ open }, deps.formsAt(nodeId));
  const from: CopySource =
    digests.length > 1 ? { ...source, readSmall: (some) => deps.readMany(nodeId, some) } : source;
  const lost = new Map<Digest, Loss>();
  await copyBlobs({ ...options, from, to: localTarget(deps), onLost: (...loss) => lost.set(...loss) }, digests);
  return lost;
}

function localTarget({ local, acceptedForms }: FetchBlobsDeps): CopyTarget {
  const { takesFrames, storeChunked } = acceptedForms();
  const write: CopyTarget['write'] = (source, options = {}) => local.writeCopy(source, options);
  return {
    hasChunks: true,
    // The comparison has found the blobs missing.
    stat: async (hashes) => hashes.map(() => undefined),
    write,
    writeMany: (blobs, options = {}) => local.writeCopies(blobs, options),
    writeFramed: takesFrames ? (...call) => writeFramed({ write }, ...call) : undefined,
    storeChunked:
      storeChunked && ((digest, ...rest) => local.writeRecordCopy(digest.hash, () => storeChunked(digest, ...rest))),
  };
}
