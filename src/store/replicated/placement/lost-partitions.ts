// Partitions that have permanently lost too many replicas. The cluster detects that a node is offline, but only an
// operator can declare it lost, and accept the loss of its data.

import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import type { Random } from '../../../base/random.js';
import { untilCommitted } from '../../../meta/commit-retry.js';
import { textKey } from '../../../meta/keys.js';
import type { KeyRange, KvStore } from '../../../meta/kv.js';
import type { ClusterMap } from './cluster-map.js';
import { movedKey } from './move-reports.js';
import { encodePlacement, majority, type Placement, placementKey } from './placement.js';
import type { DataNode } from './placement-target.js';
import { draw, nameSeed } from './rendezvous.js';
import { staleMarkKey } from './stale-marks.js';

/** Lost partitions abandoned per placement update. */
const lossesPerChangeCountMax = 3;

export interface LostPartitionsDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  readonly map: Pick<ClusterMap, 'placement' | 'placementRevision' | 'isStale' | 'onChange'>;
  readonly clock: Clock;
  readonly random: Random;
}

/** A node that is not registered is permanently lost. */
type IsKnown = (nodeId: string) => boolean;

/** The partitions without a majority or a current replica. They accept no writes and cannot be backfilled. */
export function lostPartitions({ map }: Pick<LostPartitionsDeps, 'map'>, isKnown: IsKnown): number[] {
  return [...map.placement.partitions.entries()].flatMap(([index, partition]) => {
    const left = partition.replicas.filter(isKnown);
    const isWhole = left.length >= majority(partition) || left.some((nodeId) => !map.isStale(nodeId, index));
    return isWhole ? [] : [index];
  });
}

/**
 * Makes the lost partitions writable again with the data that is left. A partition without any surviving node restarts
 * empty on one of `nodes`; fails with `no_node` if none of those is open.
 */
export async function acceptLoss(
  deps: LostPartitionsDeps,
  isKnown: IsKnown,
  nodes: readonly DataNode[],
): Promise<void> {
  while (lostPartitions(deps, isKnown).length > 0) {
    await changePlacement(deps, (placement) => {
      const partitions = [...placement.partitions];
      const rows: KeyRange[] = [];
      for (const index of lostPartitions(deps, isKnown).slice(0, lossesPerChangeCountMax)) {
        const { replicas, joining, leaving } = partitions[index]!;
        const [first = newcomerFor(index, nodes), ...others] = [...replicas, ...leaving, ...joining].filter(isKnown);
        // The leaving nodes hand off what the first one lacks, provided that they are not marked stale.
        partitions[index] = { replicas: [first], joining: [], leaving: others };
        for (const nodeId of [first, ...others]) {
          for (const key of [staleMarkKey, movedKey]) rows.push({ start: textKey(key({ nodeId, partition: index })) });
        }
      }
      return rows.length === 0 ? undefined : { partitions, rows };
    });
  }
}

function newcomerFor(partition: number, nodes: readonly DataNode[]): string {
  const drawn = nodes
    .filter(({ use }) => use === 'open')
    .map(({ nodeId, weight }) => ({ nodeId, order: draw(nameSeed(nodeId), partition, weight) }));
  if (drawn.length === 0) throw new CairnError('no_node', 'no node is available to store new blobs');
  return drawn.reduce((least, each) => (each.order < least.order ? each : least)).nodeId;
}

interface Change {
  readonly partitions: Placement['partitions'];
  /** Metadata rows to delete in the same transaction. */
  readonly rows: readonly KeyRange[];
}

/** `next` returns undefined for no change. Resolves when the map reflects the change. */
async function changePlacement(
  { kv, map, clock, random }: LostPartitionsDeps,
  next: (placement: Placement) => Change | undefined,
): Promise<void> {
  await untilCommitted({ clock, random }, async () => {
    const { placement, placementRevision } = map;
    const change = next(placement);
    if (change === undefined) return true;
    const key = textKey(placementKey);
    const { succeeded } = await kv.txn({
      compares: [{ key, target: 'revision', is: '=', value: placementRevision }],
      success: [
        { kind: 'put', key, value: encodePlacement({ ...placement, partitions: change.partitions }) },
        ...change.rows.map((range) => ({ kind: 'delete', range }) as const),
      ],
    });
    const isNewer = () => map.placementRevision !== placementRevision;
    await untilTrue(isNewer, (listener) => map.onChange(listener), clock, clusterLimits.ownChangeMillisecondsMax);
    return succeeded || undefined;
  });
}
