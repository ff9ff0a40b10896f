// What one server of a cluster promises about a blob, the others have to keep, since they have the copies. So all of them are caches
// that keep blobs for the same time, or none is.

import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { KnownNode } from '../../../cluster/cluster-member.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';
import type { Nodes } from '../../../cluster/nodes.js';

const prefix = 'keeps-seconds-';

/** What a server says of itself when it joins. Without a time it keeps blobs until they are deleted. */
export function cacheCapabilities(keepSeconds: number | undefined): readonly string[] {
  return keepSeconds === undefined ? [] : [`${prefix}${keepSeconds}`];
}

export interface TermsDeps {
  readonly self: string;
  readonly keepSeconds: number | undefined;
  readonly nodes: Pick<Nodes, 'list' | 'onChange'>;
  /** With what the steward has heard of them. */
  known(): Promise<readonly Pick<KnownNode, 'nodeId' | 'heartbeat'>[]>;
  readonly clock: Pick<Clock, 'after'>;
}

/**
 * `failed_precondition` when a server is alive that has other terms than this one. Servers that were all stopped together may still
 * count as online, with the terms that they had: they are waited for.
 */
export async function refuseOtherTerms({ self, keepSeconds, nodes, known, clock }: TermsDeps): Promise<void> {
  const [own] = cacheCapabilities(keepSeconds);
  const others = () => nodes.list().filter((node) => node.nodeId !== self && node.isOnline && termsOf(node) !== own);
  while (others().length > 0) {
    const alive = (await known()).filter(({ heartbeat }) => heartbeat !== undefined).map(({ nodeId }) => nodeId);
    // What a server says of itself may be seen a little later than that it is alive.
    const isAgreed = () => others().length === 0;
    await untilTrue(isAgreed, (listener) => nodes.onChange(listener), clock, limits.placementLagMilliseconds);
    const other = others().find(({ nodeId }) => alive.includes(nodeId));
    if (other !== undefined) throw otherTerms(other);
  }
}

function termsOf({ capabilities }: Pick<ClusterNode, 'capabilities'>): string | undefined {
  return capabilities.find((name) => name.startsWith(prefix));
}

function otherTerms(node: Pick<ClusterNode, 'nodeId' | 'capabilities'>): CairnError {
  const terms = termsOf(node);
  const theirs = terms === undefined ? 'is no cache' : `is a cache with --keep ${terms.slice(prefix.length)}s`;
  return new CairnError(
    'failed_precondition',
    `${node.nodeId} ${theirs}: give all servers of a cluster --max-size and the same --keep, or none`,
  );
}
