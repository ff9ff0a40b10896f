// Handles a node that returns without blobs that it has acknowledged, because it has a new disk or an old copy of its
// store. Such a node must not count in any quorum. So the placement replaces its id with a placeholder that matches no
// node, as if the machine were lost, and the node is backfilled like a new one.

import { forgottenPrefix } from '../../../cluster/node-rows.js';
import type { FollowedRows } from '../../../meta/followed-rows.js';
import { keyText, prefixRange, textKey, unchanged } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';
import { TxnWriter } from '../../../meta/txn-writer.js';
import type { ClusterMap } from './cluster-map.js';
import { movedPrefix } from './move-reports.js';
import { decodePlacement, encodePlacement, type Placement, placementKey } from './placement.js';
import { staleMarkKey, staleMarksPrefix, unclaimedMark } from './stale-marks.js';

const storesPrefix = 'cluster/stores/';

export function isStoreOffline(rows: Pick<FollowedRows, 'under'>, map: ClusterMap, storeId: string): boolean {
  const row = [...rows.under(storesPrefix)].find(({ value }) => keyText(value) === storeId);
  return row !== undefined && !map.isUp(keyText(row.key).slice(storesPrefix.length));
}

/** Whether a store was replaced, or belongs to a node that is offline or forgotten and whose blobs others have by now. */
export function hasStoreDeparted(rows: Pick<FollowedRows, 'get' | 'under'>, map: ClusterMap, storeId: string): boolean {
  const row = [...rows.under(storesPrefix)].find(({ value }) => keyText(value) === storeId);
  if (row === undefined) return true;
  const nodeId = keyText(row.key).slice(storesPrefix.length);
  const absence = map.absenceOf(nodeId);
  const isForgotten = absence === 'gone' && (rows.get(forgottenPrefix + nodeId)?.revision ?? 0) > row.revision;
  if ((absence !== 'offline' && !isForgotten) || map.withPreexistingBlobs.includes(nodeId)) return false;
  return !map.placement.partitions.some(({ replicas, joining }) => [...replicas, ...joining].includes(nodeId));
}

/** Whether `recordStoreId` would declare another store of this node lost. */
export async function hasOtherStore(kv: Pick<KvStore, 'get'>, nodeId: string, storeId: string): Promise<boolean> {
  const known = await kv.get(textKey(storesPrefix + nodeId));
  return known !== undefined && keyText(known.value) !== storeId;
}

/** Records the node's store id, and returns whether it changed. Call before reading the placement or serving peers. */
export function recordStoreId(kv: Pick<KvStore, 'get' | 'txn'>, nodeId: string, storeId: string): Promise<boolean> {
  return changeStore(kv, nodeId, storeId);
}

export async function areBlobsOnNodes(kv: Pick<KvStore, 'range'>): Promise<boolean> {
  return (await kv.range(prefixRange(textKey(storesPrefix)), { limit: 1 })).items.length > 0;
}

export async function loseStore(kv: Pick<KvStore, 'get' | 'txn'>, nodeId: string): Promise<void> {
  await changeStore(kv, nodeId, undefined);
}

/**
 * Handles a store that was rolled back. The node keeps its blobs, and rejoins its partitions as a stale replica.
 * `lostId` identifies the lost state of the store. Safe to retry after a failure.
 */
export async function demoteStore(kv: Pick<KvStore, 'get' | 'txn'>, nodeId: string, lostId: string): Promise<void> {
  for (;;) {
    const row = await kv.get(textKey(placementKey));
    if (row === undefined) return;
    const { bits, partitions } = decodePlacement(row.value);
    const marks = new TxnWriter(kv);
    for (const [partition, { replicas, joining, leaving }] of partitions.entries()) {
      if (![...replicas, ...joining, ...leaving].includes(nodeId)) continue;
      await marks.add({ kind: 'put', key: textKey(staleMarkKey({ nodeId, partition })), value: unclaimedMark });
    }
    await marks.end();
    const demoted = partitions.map((partition) => {
      if (!partition.replicas.includes(nodeId)) return partition;
      const replicas = partition.replicas.map((name) => (name === nodeId ? lostName(nodeId, lostId) : name));
      return { ...partition, replicas, joining: [...partition.joining, nodeId] };
    });
    const { succeeded } = await kv.txn({
      compares: [unchanged(row.key, row)],
      success: [
        { kind: 'put', key: row.key, value: encodePlacement({ bits, partitions: demoted }) },
        { kind: 'delete', range: prefixRange(textKey(`${movedPrefix}${nodeId}/`)) },
      ],
    });
    if (succeeded) return;
  }
}

function lostName(nodeId: string, lostId: string): string {
  return `${nodeId} with the lost store ${lostId}`;
}

/** An undefined `storeId` removes the record. Returns whether the node's previous store is now lost. */
async function changeStore(
  kv: Pick<KvStore, 'get' | 'txn'>,
  nodeId: string,
  storeId: string | undefined,
): Promise<boolean> {
  const storeKey = textKey(`${storesPrefix}${nodeId}`);
  for (;;) {
    const [known, row] = await Promise.all([kv.get(storeKey), kv.get(textKey(placementKey))]);
    const lostId = known && new TextDecoder().decode(known.value);
    if (storeId !== undefined && lostId === storeId) return false;
    const success: Operation[] = [
      storeId === undefined
        ? { kind: 'delete', range: { start: storeKey } }
        : { kind: 'put', key: storeKey, value: textKey(storeId) },
    ];
    // A node of an older release has not recorded its store.
    const isLost = lostId !== undefined || storeId === undefined;
    if (isLost && row !== undefined) {
      const value = encodePlacement(withoutStore(decodePlacement(row.value), nodeId, lostId ?? ''));
      success.push({ kind: 'put', key: row.key, value });
      for (const prefix of [staleMarksPrefix, movedPrefix]) {
        success.push({ kind: 'delete', range: prefixRange(textKey(`${prefix}${nodeId}/`)) });
      }
    }
    // The controller may be changing the placement concurrently.
    const compares = [unchanged(storeKey, known), unchanged(textKey(placementKey), row)];
    if ((await kv.txn({ compares, success })).succeeded) return isLost;
  }
}

function withoutStore({ bits, partitions }: Placement, nodeId: string, lostId: string): Placement {
  const isOther = (name: string) => name !== nodeId;
  const lost = lostName(nodeId, lostId);
  return {
    bits,
    partitions: partitions.map(({ replicas, joining, leaving }) => ({
      replicas: replicas.map((name) => (isOther(name) ? name : lost)),
      joining: joining.filter(isOther),
      leaving: leaving.filter(isOther),
    })),
  };
}
