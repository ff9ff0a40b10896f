// Every replica has to honour the leases that any node grants. So either all nodes of a cluster are caches with the
// same lease duration, or none is.

import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import type { KnownNode } from '../../../cluster/cluster-member.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';
import type { Nodes } from '../../../cluster/nodes.js';

const prefix = 'keeps-seconds-';

/** The capabilities that advertise a node's lease duration. `keepSeconds` is undefined unless the node is a cache. */
export function cacheCapabilities(keepSeconds: number | undefined): readonly string[] {
  return keepSeconds === undefined ? [] : [`${prefix}${keepSeconds}`];
}

export interface CacheSettingsDeps {
  readonly self: string;
  readonly keepSeconds: number | undefined;
  readonly nodes: Pick<Nodes, 'list' | 'onChange'>;
  /** The nodes with their latest heartbeats. */
  known(): Promise<readonly Pick<KnownNode, 'nodeId' | 'heartbeat'>[]>;
  readonly clock: Pick<Clock, 'after'>;
}

/**
 * Fails with `failed_precondition` if a live node has different cache settings. After a restart of the whole cluster,
 * stopped nodes may still be registered as online with their old settings, so this waits until they rejoin or are
 * marked offline.
 */
export async function checkCacheSettings({ self, keepSeconds, nodes, known, clock }: CacheSettingsDeps): Promise<void> {
  const [local] = cacheCapabilities(keepSeconds);
  const others = () =>
    nodes.list().filter((node) => node.nodeId !== self && node.isOnline && cacheSettingOf(node) !== local);
  while (others().length > 0) {
    const alive = (await known()).filter(({ heartbeat }) => heartbeat !== undefined).map(({ nodeId }) => nodeId);
    // A node's new registration may become visible slightly later than its heartbeat.
    const isAgreed = () => others().length === 0;
    await untilTrue(isAgreed, (listener) => nodes.onChange(listener), clock, clusterLimits.placementLagMilliseconds);
    const other = others().find(({ nodeId }) => alive.includes(nodeId));
    if (other !== undefined) throw mismatchError(other);
  }
}

function cacheSettingOf({ capabilities }: Pick<ClusterNode, 'capabilities'>): string | undefined {
  return capabilities.find((name) => name.startsWith(prefix));
}

function mismatchError(node: Pick<ClusterNode, 'nodeId' | 'capabilities'>): CairnError {
  const setting = cacheSettingOf(node);
  const theirs = setting === undefined ? 'is not a cache' : `is a cache with --keep ${setting.slice(prefix.length)}s`;
  return new CairnError(
    'failed_precondition',
    `${node.nodeId} ${theirs}: start all servers of a cluster with --max-size and the same --keep, or all without`,
  );
}
