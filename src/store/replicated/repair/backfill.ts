// Backfill: brings this node's replica of a partition up to date. It fetches missing blobs, drops blobs whose delete it
// missed (`deleted-blobs.ts`), and promotes collectable blobs that are standalone on another node. Anti-entropy runs
// the same code.
//
// An under-replicated blob that was not deleted is replicated again: the replicas that lack it are marked stale, and
// fetch it. They cannot fetch from a joining node, so a joining node pushes the blobs that only it has.

import { throwIfCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { type Random, uniqueName } from '../../../base/random.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { PartitionKeyRecords } from '../key-records/partition-key-records.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { isCurrent, readStates } from '../quorum/replica-survey.js';
import type { LocalReplica, Recording } from '../replica/local-replica.js';
import { comparePartition, type HeldBlob } from './compare-partition.js';
import { classifyBlobs, type DeletedBlobs, type DeletedBlobsDeps } from './deleted-blobs.js';
import { type FetchBlobsDeps, fetchBlobs } from './fetch-blobs.js';
import { type SendBlobsDeps, sendBlobs } from './send-blobs.js';

export interface MoveProgress {
  readonly examined: number;
  /** The number and total size of the blobs that were copied. */
  readonly copied: number;
  readonly copiedBytes: number;
  readonly deleted: number;
}

export const nothingMoved: MoveProgress = { examined: 0, copied: 0, copiedBytes: 0, deleted: 0 };

export interface MoveDeps extends FetchBlobsDeps, SendBlobsDeps, DeletedBlobsDeps {
  readonly map: ClusterMap;
  readonly nodes: FetchBlobsDeps['nodes'];
  readonly local: LocalReplica;
  readonly staleMarks: Pick<StaleMarks, 'beginBackfill' | 'endBackfill' | 'staleSince' | 'mark'>;
  readonly keyRecords: Pick<PartitionKeyRecords, 'backfill' | 'leave' | 'hasLocal'>;
  readonly clock: Clock;
  readonly random: Random;
  /** Whether this node may have blobs from before the placement, which no other node knows about. */
  hasPreexistingBlobs(): boolean;
}

/**
 * Yields its progress. Returns the metadata revision from which the replica is current, or undefined if the backfill
 * must be repeated because the node missed a change or the replicas changed. Fails with `unavailable` if a required
 * node does not respond.
 */
export async function* backfillPartition(
  deps: MoveDeps,
  partition: number,
  signal?: AbortSignal,
): AsyncGenerator<MoveProgress, number | undefined> {
  const { map, local, staleMarks, random } = deps;
  const { self } = map;
  const isJoining = map.placement.partitions[partition]!.joining.includes(self);
  // A joining node needs a stale mark too, to detect the writes that it misses from now on.
  const isPartial = isJoining || map.isStale(self, partition);
  const sources = findSources(map, partition);
  const currentReplicas = findCurrentReplicas(map, partition, sources);
  const backfillId = uniqueName(random);
  if (isPartial) await staleMarks.beginBackfill({ nodeId: self, partition }, backfillId);
  const recording = local.record(partition);
  try {
    // Wait until all nodes know about the join. Until then, writers neither send to this node nor mark it stale.
    if (isJoining) await unlessCanceled(deps.writesSettled([]), signal);
    if (currentReplicas !== undefined && !(await readStates(deps, partition, currentReplicas)).some(isCurrent))
      throw tooFewSources(partition);
    const awaited = yield* fetchAndDelete(deps, partition, { sources, recording, isJoining }, signal);
    await deps.keyRecords.backfill(partition, sources, signal);
    if (awaited !== undefined) throw awaited;
  } finally {
    recording.stop();
  }
  if (!isPartial) return map.revision;
  // A node that became a replica meanwhile was not compared, and may be needed to decide what was deleted.
  const isAnyNew = findSources(map, partition).some((nodeId) => !sources.includes(nodeId));
  return isAnyNew ? undefined : staleMarks.endBackfill({ nodeId: self, partition }, backfillId, isJoining);
}

function findSources(map: ClusterMap, partition: number): readonly string[] {
  const { replicas, leaving } = map.placement.partitions[partition]!;
  return [...replicas, ...leaving].filter((nodeId) => nodeId !== map.self && map.isUp(nodeId));
}

/** Whether every write quorum includes this node or one of the sources. */
function hasQuorum(map: ClusterMap, partition: number, sources: readonly string[]): boolean {
  const { replicas } = map.placement.partitions[partition]!;
  return replicas.filter((nodeId) => nodeId !== map.self && !sources.includes(nodeId)).length < majority({ replicas });
}

/**
 * Without a quorum, one current replica is enough, since it has every acknowledged write. Returns the candidates, or
 * undefined if there is a quorum. Throws `unavailable` if there is neither.
 */
function findCurrentReplicas(
  map: ClusterMap,
  partition: number,
  sources: readonly string[],
): readonly string[] | undefined {
  if (hasQuorum(map, partition, sources)) return undefined;
  const { replicas } = map.placement.partitions[partition]!;
  const isRead = (nodeId: string) => nodeId === map.self || sources.includes(nodeId);
  const currentReplicas = replicas.filter((nodeId) => isRead(nodeId) && !map.isStale(nodeId, partition));
  if (currentReplicas.length === 0) throw tooFewSources(partition);
  return currentReplicas;
}

function tooFewSources(partition: number): CairnError {
  return new CairnError('unavailable', `too few replicas of partition ${partition} are online to backfill it`);
}

interface Backfill {
  readonly sources: readonly string[];
  readonly recording: Recording;
  readonly isJoining: boolean;
}

/** Returns an error if some blobs had to be left undecided. */
async function* fetchAndDelete(
  deps: MoveDeps,
  partition: number,
  { sources, recording, isJoining }: Backfill,
  signal: AbortSignal | undefined,
): AsyncGenerator<MoveProgress, CairnError | undefined> {
  const { map, local } = deps;
  const { self, placement } = map;
  const stores = new Map<string, Pick<BlobStore, 'list'>>([[self, local]]);
  for (const nodeId of sources) {
    stores.set(nodeId, { list: (options) => deps.nodes.call(nodeId, (store) => store.list(options)) });
  }
  let progress = nothingMoved;
  let awaited: CairnError | undefined;
  for await (const window of comparePartition(placement, partition, stores)) {
    throwIfCanceled(signal);
    const found = await unlessCanceled(classifyBlobs(deps, partition, window, [...stores.keys()]), signal);
    const isGone = ({ digest }: HeldBlob) => found.gone.has(hashKey(digest.hash));
    const isUndecided = ({ digest }: HeldBlob) => found.undecided.has(hashKey(digest.hash));
    awaited ??= [...found.undecided.values()][0];
    const here = window.filter(({ holders }) => holders.includes(self));
    const missing = window.filter((blob) => !blob.holders.includes(self) && !isGone(blob) && !isUndecided(blob));
    // A delete that came before the recording may still be on its way to the sources.
    const deleting = missing.map(({ digest }) => digest.hash).filter((hash) => local.wasJustDeleted(hash));
    if (deleting.length > 0) await unlessCanceled(deps.writesSettled(deleting), signal);
    const standalone = await findStandalone(deps, window, sources);
    const copied = await fetchBlobs(
      // Fetching what a replica lacks is a repair, which is never rate-limited.
      isJoining ? deps : { ...deps, throttle: async () => {} },
      missing,
      { recording, standalone },
      signal,
    );
    const staying = here.filter((blob) => !isGone(blob));
    await makeStandalone(
      deps,
      staying.filter(({ digest }) => standalone.has(hashKey(digest.hash))),
    );
    const gone = here.filter(isGone).map(({ digest }) => digest.hash);
    // A delete in the cluster does not apply to the pre-existing blobs of a new node.
    const arePreexisting = isJoining && deps.hasPreexistingBlobs();
    if (arePreexisting)
      await sendBlobs(deps, [...gone, ...(await findStandaloneHere(deps, staying, standalone))], signal);
    await replicateAgain(deps, partition, { window, found, isJoining, sources }, signal);
    const deleted = !arePreexisting && gone.length > 0 ? await local.drop(gone, recording) : 0;
    progress = {
      examined: progress.examined + window.length,
      copied: progress.copied + copied.length,
      copiedBytes: progress.copiedBytes + copied.reduce((sum, { size }) => sum + size, 0),
      deleted: progress.deleted + deleted,
    };
    yield progress;
  }
  return awaited;
}

interface Compared extends Pick<Backfill, 'isJoining' | 'sources'> {
  readonly window: readonly HeldBlob[];
  readonly found: DeletedBlobs;
}

async function replicateAgain(
  deps: MoveDeps,
  partition: number,
  { window, found: { underReplicated }, isJoining, sources }: Compared,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { map, staleMarks } = deps;
  const sent: BlobHash[] = [];
  const lackers = new Set<string>();
  for (const { digest, holders } of underReplicated.size === 0 ? [] : window) {
    const lacking = underReplicated.get(hashKey(digest.hash));
    if (lacking === undefined) continue;
    if (isJoining && holders.every((nodeId) => nodeId === map.self)) sent.push(digest.hash);
    else for (const nodeId of lacking) if (nodeId !== map.self) lackers.add(nodeId);
  }
  // Without a quorum the current replica must stay current, or no backfill could run. This node has the blob meanwhile.
  if (hasQuorum(map, partition, sources)) {
    await staleMarks.mark(() => [...lackers].map((nodeId) => ({ nodeId, partition })));
  }
  const { replicas } = map.placement.partitions[partition]!;
  if (replicas.filter((nodeId) => sources.includes(nodeId)).length >= majority({ replicas })) {
    await sendBlobs(deps, sent, signal);
  }
}

/** Returns the `hashKey` of each blob that is standalone on one of the nodes. */
async function findStandalone(
  { nodes }: Pick<MoveDeps, 'nodes'>,
  blobs: readonly HeldBlob[],
  nodeIds: readonly string[],
): Promise<ReadonlySet<string>> {
  const standalone = new Set<string>();
  await Promise.all(
    nodeIds.map(async (nodeId) => {
      const hashes = blobs.filter(({ holders }) => holders.includes(nodeId)).map(({ digest }) => digest.hash);
      if (hashes.length === 0) return;
      const stats = await nodes.call(nodeId, (store) => store.stat(hashes, { intent: 'keep' }));
      for (const [at, hash] of hashes.entries()) if (stats[at] !== undefined) standalone.add(hashKey(hash));
    }),
  );
  return standalone;
}

/** Returns the blobs that are standalone only on this node. The other replicas would garbage-collect them. */
async function findStandaloneHere(
  { local }: MoveDeps,
  blobs: readonly HeldBlob[],
  standalone: ReadonlySet<string>,
): Promise<BlobHash[]> {
  const hashes = blobs.map(({ digest }) => digest.hash).filter((hash) => !standalone.has(hashKey(hash)));
  const stats = await local.stat(hashes, { intent: 'keep' });
  return hashes.filter((_, at) => stats[at] !== undefined);
}

/** Rewrites as standalone those blobs that are collectable on this node. */
async function makeStandalone({ local }: MoveDeps, blobs: readonly HeldBlob[]): Promise<void> {
  if (blobs.length === 0) return;
  const stats = await local.stat(
    blobs.map(({ digest }) => digest.hash),
    { intent: 'keep' },
  );
  for (const [at, { digest }] of blobs.entries()) {
    const handle = stats[at] === undefined ? await local.open(digest.hash) : undefined;
    if (handle === undefined) continue;
    await local.writeCopy(blobPieces(handle), { expect: digest }).finally(() => handle.close());
  }
}
