// Hand-off: a leaving node gives up a partition. It deletes a blob only once a majority of the replicas has it, and
// first sends the blob if necessary. Pre-existing blobs reach their replicas in the same way.

import { throwIfCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import { hashKey } from '../../../base/digest.js';
import { assert, CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { majority } from '../placement/placement.js';
import { type MoveDeps, type MoveProgress, nothingMoved } from './backfill.js';
import { comparePartition } from './compare-partition.js';
import { classifyBlobs } from './deleted-blobs.js';
import { sendBlobs } from './send-blobs.js';

/** Yields its progress. When it returns, this node has no data of the partition. Rethrows the errors of other nodes. */
export async function* handOffPartition(
  deps: MoveDeps,
  partition: number,
  signal?: AbortSignal,
): AsyncGenerator<MoveProgress> {
  const { map, nodes, local } = deps;
  const { self, placement } = map;
  const { replicas } = placement.partitions[partition]!;
  // This node admits no new writes to the partition, so only those in flight remain.
  await local.writesSettled(partition);
  // Blobs whose delete this node missed must stay deleted. Pre-existing blobs are missing elsewhere for another reason.
  const hasMissedDeletions = map.isStale(self, partition) && !deps.hasPreexistingBlobs();
  const others = replicas.filter((nodeId) => map.isUp(nodeId));
  if (others.length < majority({ replicas })) {
    throw new CairnError('unavailable', `too few replicas of partition ${partition} are online to hand it off`);
  }
  await deps.keyRecords.leave(partition, signal);
  let progress = nothingMoved;
  for await (const window of comparePartition(placement, partition, new Map([[self, local]]))) {
    throwIfCanceled(signal);
    const hashes = window.map(({ digest }) => digest.hash);
    // A standalone blob counts as replicated only on nodes where it is standalone too.
    const standalone = await local.stat(hashes, { intent: 'keep' });
    const responses = await Promise.all(
      others.map(async (nodeId) => ({
        nodeId,
        stats: hashes.length === 0 ? [] : await nodes.call(nodeId, (store) => store.stat(hashes)),
        standaloneStats:
          standalone.length === 0 ? [] : await nodes.call(nodeId, (store) => store.stat(hashes, { intent: 'keep' })),
      })),
    );
    const held = window.map(({ digest }, at) => ({
      digest,
      holders: responses
        .filter(
          ({ stats, standaloneStats }) => (standalone[at] === undefined ? stats : standaloneStats)[at] !== undefined,
        )
        .map(({ nodeId }) => nodeId),
    }));
    const few = held.filter(({ holders }) => holders.length < majority({ replicas }));
    const found = hasMissedDeletions
      ? await unlessCanceled(classifyBlobs(deps, partition, few, others), signal)
      : undefined;
    const [awaited] = found?.undecided.values() ?? [];
    if (awaited !== undefined) throw awaited;
    const sent = few.map(({ digest }) => digest).filter(({ hash }) => !found?.gone.has(hashKey(hash)));
    await sendBlobs(
      deps,
      sent.map(({ hash }) => hash),
      signal,
    );
    assert(!others.includes(self), 'a leaving node does not count its own copies toward the majority');
    for (let at = 0; at < hashes.length; at += protocolLimits.batchItemsCountMax) {
      await local.delete(hashes.slice(at, at + protocolLimits.batchItemsCountMax));
    }
    progress = {
      examined: progress.examined + window.length,
      copied: progress.copied + sent.length,
      copiedBytes: progress.copiedBytes + sent.reduce((sum, { size }) => sum + size, 0),
      deleted: progress.deleted + window.length,
    };
    yield progress;
  }
}
