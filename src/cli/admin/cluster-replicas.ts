// cairn cluster drain, forget, replace, repair and accept-loss. These commands read and write the placement metadata
// directly, so they work through any server that can reach the metadata.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { sleep } from '../../base/clock.js';
import { formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import { systemRandom } from '../../base/random.js';
import { Nodes, noNode } from '../../cluster/nodes.js';
import { settingsIn } from '../../cluster/settings.js';
import { parseChunkId } from '../../format/chunk/chunk.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import { FollowedRows } from '../../meta/followed-rows.js';
import type { KvStore } from '../../meta/kv.js';
import { dataNodes } from '../../store/replicated/placement/data-nodes.js';
import { drainProgress } from '../../store/replicated/placement/drain-progress.js';
import { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import {
  acceptLoss,
  type LostPartitionsDeps,
  lostPartitions,
} from '../../store/replicated/placement/lost-partitions.js';
import { loseStore } from '../../store/replicated/placement/lost-store.js';
import { possibleReplicas } from '../../store/replicated/placement/placement-target.js';
import type { CommandContext } from '../command/command-context.js';
import { blobsOf } from '../command/digest-argument.js';
import { withFileClient } from '../command/with-service.js';
import { checkStop } from '../status/cluster-status.js';
import { count, formatBytes } from '../terminal/format.js';

/** How often a command polls a drain that it waits for. */
const drainCheckMilliseconds = 1000;

interface PlacementView {
  readonly kv: KvStore;
  readonly deps: LostPartitionsDeps;
  readonly nodes: Nodes;
  readonly rows: FollowedRows;
}

async function withPlacement(
  { client, clock }: CommandContext,
  work: (view: PlacementView) => Promise<void>,
): Promise<void> {
  const kv = await client.metadata();
  const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed: () => {} });
  const nodes = new Nodes({ kv, rows, clock, random: systemRandom });
  const map = new FollowedMap({ self: '', rows, nodes });
  try {
    await work({ kv, deps: { kv, map, clock, random: systemRandom }, nodes, rows });
  } finally {
    map.close();
    nodes.close();
    await rows.close();
  }
}

/** Reports the progress of a drain. With `wait`, returns once the node is empty and fails if the drain is blocked. */
export async function reportDrain(context: CommandContext, nodeId: string, wait: boolean): Promise<void> {
  const { clock, signal, log } = context;
  await withPlacement(context, async ({ deps: { map }, nodes, rows }) => {
    for (let reported: number | undefined; ; await sleep(clock, drainCheckMilliseconds, signal)) {
      throwIfCanceled(signal);
      const node = nodes.find(nodeId);
      if (node === undefined) throw noNode(nodeId);
      if (!rows.isCurrent) throw new CairnError('unavailable', 'the metadata cannot be reached: the drain continues');
      if (node.state !== 'draining') throw new CairnError('conflict', `the drain of ${nodeId} was cancelled`);
      const replicas = settingsIn(rows)?.replicas;
      const { partitionsLeft, waitsBecause } =
        replicas === undefined || map.placementRevision === 0
          ? { partitionsLeft: 1, waitsBecause: 'this server shares its blobs with no other node' }
          : drainProgress(node, { placement: map.placement, nodes: dataNodes(nodes.list(), clock.now()), replicas });
      const fields = { nodeId, partitionsLeft, waitsBecause };
      if (partitionsLeft === 0) return reportEmpty(context, nodeId, fields);
      if (waitsBecause !== undefined) {
        const message = `the drain of ${nodeId} waits: ${waitsBecause}`;
        if (wait) throw new CairnError('failed_precondition', message);
        return log(message, fields);
      }
      const left = `${nodeId} has ${count(partitionsLeft, 'partition', 'partitions')} left to hand off`;
      if (!wait) return log(`${left}: \`cairn cluster drain ${nodeId} on --wait\` returns when it is empty`, fields);
      if (reported !== partitionsLeft) log(left, fields);
      reported = partitionsLeft;
    }
  });
}

/** An empty node may still be needed for its vote. The drain has succeeded all the same. */
async function reportEmpty(context: CommandContext, nodeId: string, fields: object): Promise<void> {
  const { signal, log } = context;
  const { obstacles } = await checkStop(context, nodeId).catch((error: unknown) => {
    throwIfCanceled(signal);
    return { obstacles: [`the check has failed: ${(error as Error).message}`] };
  });
  const verdict = obstacles.length === 0 ? 'and can be stopped' : `but do not stop it yet: ${obstacles.join('; ')}`;
  log(`${nodeId} is empty, ${verdict}`, { ...fields, obstacles });
}

/** Throws `failed_precondition` if the node is online or may hold the last replica of a blob. */
export async function forgetNode(context: CommandContext, nodeId: string): Promise<void> {
  await withPlacement(context, async (view) => {
    const { deps, nodes } = view;
    if (await hasLeft(context, view, nodeId)) return;
    refuseOnline(nodes, nodeId);
    const isKnown = (name: string) => nodes.find(name) !== undefined;
    const lostWithout = lostPartitions(deps, (name) => name !== nodeId && isKnown(name));
    if (deps.map.placementRevision > 0 && lostWithout.length > lostPartitions(deps, isKnown).length) {
      throw new CairnError(
        'failed_precondition',
        `${nodeId} may have the last replicas of some blobs: start it and drain it, or run \`cairn cluster replace ${nodeId}\` if it is lost`,
      );
    }
    await (await context.client.cluster()).forget(nodeId);
    warnOfFewerReplicas(context, view, nodeId);
  });
}

/** A stateless server leaves the list by itself, which must not fail a script that removes it. */
async function hasLeft({ log }: CommandContext, { kv, deps, nodes }: PlacementView, nodeId: string): Promise<boolean> {
  if (nodes.find(nodeId) !== undefined || deps.map.placementRevision > 0) return false;
  if (!['etcd', 'postgres'].includes((await kv.status()).engine)) return false;
  log(`${nodeId} is not in the list: a stateless server leaves it when it stops`, { nodeId });
  return true;
}

function refuseOnline(nodes: Nodes, nodeId: string): void {
  const node = nodes.find(nodeId);
  if (node === undefined) throw noNode(nodeId);
  if (!node.isOnline) return;
  throw new CairnError('failed_precondition', `${nodeId} is online: stop it, or wait until it is marked offline`);
}

/** Warns if too few nodes are left to take over the replicas of the one that was removed. */
function warnOfFewerReplicas(
  { clock, log }: CommandContext,
  { deps, nodes, rows }: PlacementView,
  removed: string,
): void {
  const wanted = settingsIn(rows)?.replicas;
  if (wanted === undefined || deps.map.placementRevision === 0) return;
  const others = dataNodes(nodes.list(), clock.now()).filter(({ nodeId }) => nodeId !== removed);
  const replicas = possibleReplicas({ nodes: others, replicationFactor: wanted });
  if (replicas >= wanted) return;
  log(`each blob has at most ${replicas} of its ${wanted} replicas until another node joins`, { replicas, wanted });
}

/** Idempotent. Throws `failed_precondition` if the node is online. */
export async function replaceNode(context: CommandContext, nodeId: string): Promise<void> {
  await withPlacement(context, async (view) => {
    const { kv, deps, nodes } = view;
    if (await hasLeft(context, view, nodeId)) return;
    refuseOnline(nodes, nodeId);
    const members = await context.client.members();
    await untilCommitted(deps, async () => {
      try {
        await members.remove(nodeId);
      } catch (error) {
        const code = errorCode(error);
        // Raft allows one membership change at a time; retry.
        if (code === 'conflict') return undefined;
        // The node was already removed, or the deployment has no Raft group.
        if (code !== 'not_found' && code !== 'unimplemented') throw error;
      }
      return true;
    });
    await loseStore(kv, nodeId);
    await nodes.remove(nodeId);
    warnOfFewerReplicas(context, view, nodeId);
  });
}

/** Reports each blob without an intact replica as a failure. */
export async function repairBlobs(context: CommandContext, digests: readonly string[]): Promise<void> {
  const { signal, output, json } = context;
  const blobs = await blobsOf(context, digests, (error, fields) => context.fail(error, fields));
  const sum = { whole: 0, mendedCopies: 0 };
  await withFileClient(context, async (client) => {
    for (let start = 0; start < blobs.length; start += clusterLimits.recoveryChunksCountMax) {
      const some = blobs.slice(start, start + clusterLimits.recoveryChunksCountMax);
      const outcome = await client.recoverChunks(some, signal);
      sum.whole += outcome.verified_chunks;
      sum.mendedCopies += outcome.mended_copies;
      for (const id of outcome.lost_chunks) {
        const digest = formatHash(parseChunkId(id));
        context.fail(new CairnError('corrupt', `no intact replica of ${digest} is left`), { digest });
      }
    }
  });
  const repaired = `${count(sum.mendedCopies, 'replica', 'replicas')} repaired`;
  output.line(json ? JSON.stringify(sum) : `${count(sum.whole, 'blob is', 'blobs are')} intact; ${repaired}`);
}

/** Without `yes`, changes nothing and throws an error that estimates the loss. */
export async function acceptLosses(context: CommandContext, yes: boolean): Promise<void> {
  const { output, json, clock } = context;
  await withPlacement(context, async ({ deps, nodes }) => {
    const isKnown = (nodeId: string) => nodes.find(nodeId) !== undefined;
    const lost = lostPartitions(deps, isKnown).length;
    const { partitions } = deps.map.placement;
    const each = await meanPartition(context, deps);
    const [blobs, bytes] = [Math.round(lost * each.blobs), Math.round(lost * each.bytes)];
    const loss = `${lost} of ${partitions.length} partitions, about ${count(blobs, 'blob', 'blobs')} (${formatBytes(bytes)})`;
    if (lost > 0 && !yes) {
      const message = `too many replicas are permanently lost for ${loss}; --yes continues with what the remaining nodes hold`;
      throw new CairnError('failed_precondition', message);
    }
    await acceptLoss(deps, isKnown, dataNodes(nodes.list(), clock.now()));
    if (json) output.line(JSON.stringify({ groups: partitions.length, lostGroups: lost, blobs, bytes }));
    else
      output.line(
        lost === 0 ? 'no data is permanently lost' : `accepted the loss of blobs without a replica in ${loss}`,
      );
  });
}

/** Estimates the mean size of a partition from the usage of the online nodes. */
async function meanPartition({ client, signal }: CommandContext, { map }: Pick<LostPartitionsDeps, 'map'>) {
  const nodes = (await (await client.cluster()).nodes({}, signal)).filter(({ isOnline }) => isOnline);
  const names = new Set(nodes.map(({ nodeId }) => nodeId));
  const kept = map.placement.partitions
    .flatMap(({ replicas }) => replicas)
    .filter((nodeId) => names.has(nodeId)).length;
  const sum = (of: 'blobCount' | 'usedBytes') =>
    nodes.reduce((total, { heartbeat }) => total + (heartbeat?.stats[of] ?? 0), 0);
  const shares = kept || map.placement.partitions.length;
  return { blobs: sum('blobCount') / shares, bytes: sum('usedBytes') / shares };
}
