// The settings that weaken a guarantee if the servers of a deployment differ in them. Each node registers its values as
// capabilities, and the health report names a difference. Servers may differ for a while, so that a rolling restart can change them.

import type { ClusterNode } from '../../cluster/node-rows.js';
import type { ServerConfig } from './config.js';

interface SharedSetting {
  readonly flag: string;
  /** Undefined if a difference is harmless in this deployment, or is refused at the start. */
  valueIn(config: ServerConfig): string | undefined;
  /** What a difference causes, as one clause. */
  readonly effect: string;
}

const none = 'none';
const seconds = (count: number | undefined) => (count ? `${count}s` : none);

const sizeLimitSetting: SharedSetting = {
  flag: '--max-size',
  valueIn: ({ bucket, cache }) => bucket && `${cache?.bytesMax ?? none}`,
  effect: 'any of the sizes may apply, and nothing is evicted while a server has none',
};

export const sharedSettings: readonly SharedSetting[] = [
  {
    // A server refuses metadata that is known to belong to the other kind, but two may be the first at the same time.
    flag: '--store',
    valueIn: ({ bucket }) => (bucket ? 'set' : none),
    effect: 'servers cannot read the blobs of each other',
  },
  {
    flag: '--durability',
    valueIn: ({ bucket, durability }) => (bucket ? undefined : durability),
    effect: 'a power failure may lose writes that a node with disk has acknowledged',
  },
  {
    flag: '--gateway',
    valueIn: ({ bucket, gateways }) => (bucket ? undefined : gateways.length > 0 ? 'set' : none),
    effect: 'a node without it lets clients delete blobs that cache keys point to',
  },
  sizeLimitSetting,
  {
    flag: '--keep',
    valueIn: ({ bucket, cache }) => bucket && cache && seconds(cache.keepSeconds),
    effect: 'blobs may be evicted after the shortest of the times',
  },
  {
    flag: '--when-full',
    valueIn: ({ cache }) => cache && (cache.whenFull ?? 'refuse'),
    effect: 'leased blobs may be evicted',
  },
  {
    flag: '--keep-deleted',
    valueIn: ({ bucket }) => bucket && seconds(bucket.keepDeletedSeconds),
    effect: 'a backup of the database stays readable only for the shortest of the times',
  },
  {
    flag: '--scrub-interval',
    valueIn: ({ bucket }) => bucket && seconds(bucket.scrubIntervalSeconds),
    effect: 'scrubs follow the setting of one server, and may not run at all',
  },
];

export function settingCapabilities(config: ServerConfig): string[] {
  return sharedSettings.flatMap(({ flag, valueIn }) => {
    const value = valueIn(config);
    return value === undefined ? [] : [`${flag}=${value}`];
  });
}

type Node = Pick<ClusterNode, 'capabilities'>;

/** Undefined if the setting does not apply to the node, or its row does not list it. */
export function settingOf({ capabilities }: Node, { flag }: SharedSetting): string | undefined {
  return capabilities.find((name) => name.startsWith(`${flag}=`))?.slice(flag.length + 1);
}

/** Whether a server on a bucket is a cache. Undefined if its row does not say. */
export function hasSizeLimit(node: Node): boolean | undefined {
  const size = settingOf(node, sizeLimitSetting);
  return size === undefined ? undefined : size !== none;
}
