import { expect, it } from 'vitest';
import type { ClusterNode } from '../../../src/cluster/node-rows.js';
import { ClusterHealth } from '../../../src/server/health/cluster-health.js';
import { ManualClock } from '../../support/time/manual-clock.js';

interface Network {
  /** Each is the two ends of a link, and `r` if only the Raft port fails. */
  readonly cut?: readonly string[];
  readonly down?: string;
  /** The nodes that ignore the request for their links. */
  readonly old?: string;
  readonly draining?: string;
}

/** The nodes a, b and c, which call each other. */
function clusterOf({ cut = [], down = '', old = '', draining = '' }: Network, names = 'abc') {
  const nodes = [...names].map((nodeId): ClusterNode => {
    const state = nodeId === draining ? 'draining' : 'online';
    const common = { zone: '', capacityBytes: 1, since: 0, isOnline: true, capabilities: [] };
    return { nodeId, url: `http://${nodeId}`, state, roles: ['datanode'], ...common };
  });
  const members = [...names].map((name, id) => ({
    id,
    name,
    address: `${name}:9100`,
    isVoter: true,
  }));
  const replicas = [...names].filter((name) => name !== draining);
  const placement = { bits: 0, partitions: [{ replicas, joining: [], leaving: [] }] };
  const healthAt = (from: string): ClusterHealth =>
    new ClusterHealth({
      nodeId: from,
      monitor: { parts: [], conditions: async () => [] },
      clock: new ManualClock(),
      rows: { get: () => undefined, isCurrent: true },
      nodes: { list: () => nodes, find: (name) => nodes.find(({ nodeId }) => nodeId === name) },
      members: { list: async () => members },
      isOnBucket: false,
      map: () => ({
        placement,
        placementRevision: 1,
        withPreexistingBlobs: [],
        isStale: () => false,
        onChange: () => () => {},
      }),
      unreachedPeers: async (tried) =>
        members.filter(
          ({ name }) => tried.includes(name) && (name === down || cut.some((link) => link.startsWith(from + name))),
        ),
      async healthOf(to, _, { withLinks }) {
        if (to === down || cut.includes(from + to)) throw new Error('no response');
        return {
          conditions: [],
          ...(withLinks && !old.includes(to) && { brokenLinks: await healthAt(to).localBrokenLinks() }),
        };
      },
    });
  return healthAt;
}

const linksIn = async (health: ClusterHealth) =>
  (await health.report()).conditions.filter(({ code }) => code === 'link_broken').map(({ message }) => message);

it.each([...'abc'])('names a broken link from node %s', async (asked) => {
  expect(await linksIn(clusterOf({ cut: ['bc'] })(asked))).toEqual(['b cannot reach c at http://c or c at c:9100']);
  expect(await linksIn(clusterOf({ cut: ['bcr'] })(asked))).toEqual(['b cannot reach c at c:9100']);
});

it.each<[string, Network]>([
  ['a healthy cluster', {}],
  ['a node that is down', { down: 'c' }],
  ['a node that is down, beside one that cannot report its links', { down: 'c', old: 'b' }],
])('names no link for %s', async (_, network) => {
  expect(await linksIn(clusterOf(network)('a'))).toEqual([]);
});

it('refuses the stop of the node that connects the others, and allows those of the ends', async () => {
  const health = clusterOf({ cut: ['bcr'] })('a');
  expect(await Promise.all([...'abc'].map((name) => health.stopObstacles(name)))).toEqual([
    ['b cannot reach c'],
    [],
    [],
  ]);
});

it('lets nodes that cannot report their links be upgraded', async () => {
  expect(await clusterOf({ old: 'bc' })('a').stopObstacles('b')).toEqual([]);
});

it.each([
  ['abc', /^stop it and run/],
  ['ab', /^do not stop it yet: .* first run `cairn cluster leave b`$/],
])('advises on a drained node of %s as ok-to-stop does', async (names, advice) => {
  const { conditions } = await clusterOf({ draining: 'b' }, names)('a').report();
  expect(conditions.find(({ code }) => code === 'node_drained')?.advice).toMatch(advice);
});
