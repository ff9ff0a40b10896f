import { describe, expect, it } from 'vitest';
import type { NodeState } from '../../../src/cluster/cluster.js';
import {
  addressConditions,
  nodeConditions,
  replicaConditions,
  voterConditions,
} from '../../../src/server/health/replica-conditions.js';
import { removalObstacle, type StopView, stopObstacles } from '../../../src/server/health/stop-obstacles.js';

interface Situation {
  /** Each letter is a node. */
  readonly nodes?: string;
  readonly replicas?: string;
  readonly joining?: string;
  readonly leaving?: string;
  readonly withPreexistingBlobs?: string[];
  readonly stale?: string;
  readonly silent?: string;
  readonly full?: string;
  /** The nodes that have left the Raft group. */
  readonly left?: string;
  /** The nodes that have a load balancer's address. */
  readonly balanced?: string;
  /** Each names the two ends of a broken link. */
  readonly cut?: readonly string[];
  readonly states?: Readonly<Record<string, NodeState>>;
  readonly view?: Partial<StopView>;
}

function viewOf(situation: Situation): StopView {
  const { nodes = 'abc', replicas = 'abc', joining = '', stale = '', silent = '', full = '', states = {} } = situation;
  const responds = (name: string) => nodes.includes(name) && !silent.includes(name) && states[name] !== 'offline';
  return {
    nodes: [...nodes].map((nodeId) => ({
      nodeId,
      url: situation.balanced?.includes(nodeId) ? 'http://balancer' : `http://${nodeId}`,
      zone: '',
      capabilities: [],
      capacityBytes: 1,
      since: 0,
      roles: ['master', 'datanode'],
      state: states[nodeId] ?? 'online',
      isOnline: states[nodeId] !== 'offline',
    })),
    map: {
      placement: {
        bits: 0,
        partitions: [{ replicas: [...replicas], joining: [...joining], leaving: [...(situation.leaving ?? '')] }],
      },
      placementRevision: 1,
      withPreexistingBlobs: situation.withPreexistingBlobs ?? [],
      isStale: (name) => stale.includes(name),
      onChange: () => () => {},
    },
    replicationFactor: 3,
    brokenLinks: (situation.cut ?? []).map(([from, to]) => ({ from: from!, to: to!, address: '', isPeerPort: false })),
    responds,
    acceptsWrites: (name) => responds(name) && !full.includes(name) && states[name] !== 'maintenance',
    votes: responds,
    hasLeft: (name) => situation.left?.includes(name) === true,
    voters: [...nodes].filter((name) => !situation.left?.includes(name)),
    isOnBucket: false,
    ...situation.view,
  };
}

describe('conditions', () => {
  it.each<Situation & { name: string; want: string[] }>([
    { name: 'nothing', want: [] },
    { name: 'a node that was just killed', silent: 'c', want: ['node_unreachable c'] },
    { name: 'an offline node', states: { c: 'offline' }, stale: 'c', want: ['node_offline c', 'stale_replicas'] },
    { name: 'two full disks', full: 'bc', want: ['no_write_quorum'] },
    {
      name: 'maintenance of two',
      states: { b: 'maintenance', c: 'maintenance' },
      want: ['maintenance b', 'maintenance c', 'no_write_quorum'],
    },
    {
      name: 'a drain',
      nodes: 'abcd',
      joining: 'd',
      states: { c: 'draining' },
      want: ['node_draining c', 'stale_replicas'],
    },
    { name: 'the end of a drain', nodes: 'abcd', states: { d: 'draining' }, want: ['node_drained d'] },
    { name: 'a replaced node without a successor', nodes: 'ab', want: ['too_few_replicas'] },
    { name: 'a lost partition', nodes: 'a', stale: 'a', want: ['partitions_lost', 'too_few_replicas'] },
    {
      name: 'nothing where one replica is wanted',
      nodes: 'a',
      replicas: 'a',
      view: { replicationFactor: 1 },
      want: [],
    },
  ])('reports $name', ({ want, ...situation }) => {
    const view = viewOf(situation);
    const found = [...nodeConditions(view), ...replicaConditions(view)];
    expect(found.map(({ code, node }) => (node === undefined ? code : `${code} ${node}`))).toEqual(want);
  });

  it('expects no replicas from a node that has left', () => {
    expect(replicaConditions(viewOf({ replicas: 'ab', left: 'c' }))[0]!.advice).toContain('cluster replicas 2');
  });

  it('reports voters without a node, and second voters of a name', () => {
    const found = voterConditions(viewOf({}), ['a', 'b', 'c', 'c', 'd']);
    expect(found.map(({ advice }) => /leave (\w)/.exec(advice)?.[1])).toEqual(['c', 'd']);
  });

  it('names the nodes that have the same address', () => {
    expect(addressConditions(viewOf({ balanced: 'a' }))).toEqual([]);
    expect(addressConditions(viewOf({ balanced: 'ac' }))).toMatchObject([
      { code: 'shared_address', message: expect.stringContaining('a, c have the same address http://balancer') },
    ]);
  });

  it('quotes a name that a shell would split', () => {
    const [node] = viewOf({}).nodes;
    const [condition] = nodeConditions({ ...viewOf({}), nodes: [{ ...node!, nodeId: "it's $1" }] });
    expect(condition!.advice).toContain("`cairn cluster replace 'it'\\''s $1'` before you add");
  });
});

it.each<Situation & { name: string; want: RegExp[] }>([
  { name: 'a healthy cluster', want: [] },
  { name: 'a node that is down itself', silent: 'a', stale: 'a', want: [] },
  { name: 'another node down', silent: 'b', want: [/majority \(unavailable: b\)/, /stale: b\)/] },
  { name: 'another node that is still catching up', stale: 'c', want: [/stale: c\)/] },
  { name: 'another node with a full disk', full: 'c', want: [/stale: c\)/] },
  { name: 'a node without replicas or a vote', replicas: 'bc', view: { voters: ['b', 'c'] }, silent: 'c', want: [] },
  { name: 'a group with two voters of one name', view: { voters: ['a', 'b', 'c', 'c'] }, want: [/majority/] },
  { name: 'five voters, one down', nodes: 'abcde', silent: 'e', want: [] },
  { name: 'a broken link between the others', cut: ['bc'], want: [/^b cannot reach c$/] },
  { name: 'broken links of its own', cut: ['ab', 'ca'], want: [] },
  {
    name: 'a broken link, without replicas or a vote',
    replicas: 'bc',
    view: { voters: ['b', 'c'] },
    cut: ['bc'],
    want: [/b cannot reach c/],
  },
  { name: 'a broken link on a bucket', view: { isOnBucket: true, voters: undefined }, cut: ['bc'], want: [] },
  {
    name: 'a group of two, after its drain',
    nodes: 'ab',
    replicas: 'b',
    states: { a: 'draining' },
    want: [/only 2 voters\): first run `cairn cluster leave a`/],
  },
  { name: 'two nodes with one address', balanced: 'bc', want: [/b, c have the same address/] },
  { name: 'a node at the address of a dead one', nodes: 'abcde', balanced: 'de', states: { e: 'offline' }, want: [] },
  { name: 'two nodes', nodes: 'ab', replicas: 'ab', want: [/only 2 voters/, /too few replicas/] },
  { name: 'unreplicated nodes', view: { map: undefined }, want: [/no other node has/] },
  { name: 'a bucket with a ready server', view: { isOnBucket: true, voters: undefined }, silent: 'b', want: [] },
  {
    name: 'a bucket without one',
    view: { isOnBucket: true, voters: undefined },
    silent: 'b',
    full: 'c',
    want: [/no other server/],
  },
])('decides whether a node can stop in $name', ({ want, ...situation }) => {
  expect(stopObstacles(viewOf(situation), 'a')).toEqual(want.map((text) => expect.stringMatching(text)));
});

it.each<Situation & { name: string; want?: RegExp }>([
  { name: 'a healthy cluster' },
  { name: 'a group of two', nodes: 'ab', replicas: 'ab' },
  { name: 'five voters, one down', nodes: 'abcde', silent: 'e' },
  { name: 'a cluster in which it has failed', silent: 'a', replicas: 'a' },
  { name: 'a group that has its name twice', replicas: 'a', view: { voters: ['a', 'a', 'b', 'c'] } },
  { name: 'a group in which it has no vote', silent: 'c', view: { voters: ['b', 'c'] } },
  { name: 'three voters, another down', silent: 'c', want: /no majority: first start or replace c$/ },
  { name: 'three voters, of which it may be the second that runs', silent: 'ac', want: /no majority/ },
  { name: 'a cluster that it has just begun', withPreexistingBlobs: ['a'], want: /no other node has yet/ },
  { name: 'a cluster to which it still hands off', replicas: 'b', leaving: 'a', want: /only replica/ },
  { name: 'a cluster that has no other replica', replicas: 'a', want: /only replica.*cluster drain a on/ },
  { name: 'a cluster that is about to keep one replica', view: { replicationFactor: 1 }, want: /only replica/ },
  { name: 'a cluster whose other replica has left', replicas: 'ac', left: 'c', want: /wait until the other nodes/ },
  {
    name: 'a cluster with a factor of 1 that another node has left',
    replicas: 'a',
    left: 'c',
    view: { replicationFactor: 1 },
    want: /first stop c, run `cairn cluster replace c`, and then run `cairn cluster drain a on/,
  },
  {
    name: 'a cluster whose other replica is down',
    nodes: 'abcde',
    replicas: 'ac',
    silent: 'c',
    want: /first start c$/,
  },
  { name: 'a cluster whose other replica is stale', replicas: 'ac', stale: 'c', want: /caught up$/ },
  { name: 'a cluster whose stale replicas are a quorum', stale: 'bc' },
  { name: 'a cluster with one current replica besides', left: 'c' },
  { name: 'a group that it has left already', replicas: 'a', left: 'a' },
])('decides whether a member can be removed from $name', ({ want, ...situation }) => {
  expect(removalObstacle(viewOf(situation), 'a')).toEqual(want && expect.stringMatching(want));
});
