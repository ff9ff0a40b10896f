// Links between two running nodes that do not work. Each node tries its own links when a report asks for them, because two
// followers may not use theirs until one of them leads.

import type { BrokenLink, Condition } from '../../base/monitoring/health.js';

/** By node: the links from it that have failed. A node that has not responded has no entry. */
export type LinkReports = ReadonlyMap<string, readonly BrokenLink[]>;

export interface LinkBetween extends BrokenLink {
  readonly from: string;
}

/**
 * Leaves out the links to a node that is down, which has conditions of its own. A node is up if it `responds` to this one,
 * or if it is among the `tried` and another node has reached it.
 */
export function brokenLinks(
  reports: LinkReports,
  tried: ReadonlySet<string>,
  responds: (nodeId: string) => boolean,
): LinkBetween[] {
  const isReached = (nodeId: string) =>
    [...reports].some(
      ([from, links]) => from !== nodeId && links.every(({ to, isPeerPort }) => to !== nodeId || isPeerPort),
    );
  const targets = new Set([...reports.values()].flat().map(({ to }) => to));
  const up = new Set([...targets].filter((to) => responds(to) || (tried.has(to) && isReached(to))));
  return [...reports].flatMap(([from, links]) =>
    links.filter(({ to }) => up.has(to)).map((link) => ({ from, ...link })),
  );
}

/** One condition for each node that cannot reach others. */
export function linkConditions(links: readonly LinkBetween[]): Condition[] {
  return [...new Set(links.map(({ from }) => from))].sort().map((from) => {
    const targets = links.filter((link) => link.from === from).map(({ to, address }) => `${to} at ${address}`);
    return {
      part: 'nodes',
      code: 'link_broken',
      state: 'degraded',
      node: from,
      message: `${from} cannot reach ${targets.join(' or ')}`,
      advice:
        'check the network and the firewall between these nodes, and their certificates; stop no other node until then',
    };
  });
}
