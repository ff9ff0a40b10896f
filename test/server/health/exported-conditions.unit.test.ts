// Every condition of the reference must reach the metrics, and a shipped alert rule must match it there.

import { expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { outageMetrics } from '../../../src/api/metrics/outage-metrics.js';
import { CairnError } from '../../../src/base/errors.js';
import { wrongNode } from '../../../src/base/network/recipient.js';
import type { ClusterNode } from '../../../src/cluster/node-rows.js';
import { encodeSettings } from '../../../src/cluster/settings.js';
import { ClusterHealth, type ClusterHealthDeps } from '../../../src/server/health/cluster-health.js';
import { HealthMonitor } from '../../../src/server/health/health-monitor.js';
import { projectFiles, readProjectFile } from '../../support/runner/source-tree.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const listed = [...readProjectFile('docs/reference/conditions.md').matchAll(/^\| ([a-z, ]+) \| (`.*?) \|/gm)].flatMap(
  ([, parts, codes]) => codes!.match(/(?<=`)\w+(?=`)/g)!.map((code) => ({ code, parts: parts!.split(', ') })),
);

interface Situation {
  readonly other?: Partial<ClusterNode>;
  readonly healthOf?: ClusterHealthDeps['healthOf'];
  readonly replicas?: readonly string[];
  readonly deps?: Partial<ClusterHealthDeps>;
  readonly map?: Partial<NonNullable<ReturnType<ClusterHealthDeps['map']>>>;
}

const failing = (cause: unknown) => () => Promise.reject(new Error('the call failed', { cause }));

/** The conditions that a server derives from other nodes. The report for the metrics builds them in its own way. */
const ofCluster: Readonly<Record<string, Situation>> = {
  node_unreachable: { healthOf: failing(undefined) },
  node_offline: { other: { isOnline: false }, healthOf: failing(undefined) },
  clock_skew: { healthOf: async () => ({ conditions: [], time: 20 * 60_000 }) },
  other_cluster: {
    other: { isOnline: false },
    healthOf: failing(new CairnError('unauthenticated', 'the token is invalid')),
  },
  wrong_node: { healthOf: () => Promise.reject(wrongNode('b', 'c')) },
  peer_tls_fails: { healthOf: failing(Object.assign(new Error('TLS'), { code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' })) },
  shared_address: { other: { url: 'http://a' } },
  settings_differ: { other: { capabilities: ['--durability=memory'] } },
  maintenance: { other: { state: 'maintenance' } },
  node_draining: { other: { state: 'draining' } },
  node_drained: { other: { state: 'draining' }, replicas: ['a'] },
  orphaned_voter: {
    deps: { members: { list: async () => [{ id: 3, name: 'c', address: '', isVoter: true }] } },
  },
  link_broken: {
    deps: { unreachedPeers: async () => [{ name: 'b', address: 'b:9100' }] },
  },
  cut_off: { deps: { rows: { get: () => undefined, isCurrent: false } } },
  no_placement: { map: { placementRevision: 0 } },
  partitions_lost: { replicas: ['x', 'y'] },
  no_write_quorum: { healthOf: failing(undefined) },
  stale_replicas: { map: { isStale: (nodeId) => nodeId === 'b' } },
  too_few_replicas: { replicas: ['a'] },
};

async function exportedIn({ other, healthOf, replicas = ['a', 'b'], deps, map }: Situation): Promise<string[]> {
  const node = { zone: '', capacityBytes: 1, since: 0, roles: ['datanode'], state: 'online', isOnline: true } as const;
  const capabilities = ['--durability=disk'];
  const nodes: ClusterNode[] = [
    { ...node, capabilities, nodeId: 'a', url: 'http://a' },
    { ...node, capabilities, nodeId: 'b', url: 'http://b', ...other },
  ];
  const settings = {
    key: new Uint8Array(),
    value: encodeSettings({ replicas: 2 }),
    createRevision: 1,
    revision: 1,
    version: 1,
  };
  const health = new ClusterHealth({
    nodeId: 'a',
    monitor: { parts: [], conditions: async () => [] },
    clock: new ManualClock(),
    rows: { get: (key) => (key === 'cluster/settings' ? settings : undefined), isCurrent: true },
    nodes: { list: () => nodes, find: (nodeId) => nodes.find((each) => each.nodeId === nodeId) },
    members: undefined,
    isOnBucket: false,
    map: () => ({
      placement: { bits: 0, partitions: [{ replicas, joining: [], leaving: [] }] },
      placementRevision: 1,
      withPreexistingBlobs: [],
      isStale: () => false,
      onChange: () => () => {},
      ...map,
    }),
    healthOf: healthOf ?? (async () => ({ conditions: [] })),
    ...deps,
  });
  return (await health.localReport()).conditions.map(({ code }) => code);
}

it('a healthy cluster exports no condition', async () => {
  expect(await exportedIn({})).toEqual([]);
});

it.each(Object.entries(ofCluster))('the metrics have %s', async (code, situation) => {
  expect(await exportedIn(situation)).toContain(code);
});

it('every other documented condition occurs in the source of a check', () => {
  const checks = projectFiles()
    .filter((path) => path.startsWith('src/server/'))
    .map(readProjectFile)
    .filter((source) => /import .*\b(Finding|HealthCheck)\b|export interface Finding/.test(source))
    .join()
    .replace(/`bucket_\$\{access\}_fail`/, "'bucket_writes_fail' 'bucket_reads_fail' 'bucket_deletes_fail'");
  // The startup listeners export `starting`. A failed write has the code of its error.
  const known = ['starting', 'storage', 'corrupt', ...Object.keys(ofCluster)];
  expect(listed.length).toBeGreaterThan(70);
  expect(listed.filter(({ code }) => !known.includes(code) && !checks.includes(`'${code}'`))).toEqual([]);
});

it('a shipped rule matches every condition, in every state', () => {
  const selectors = [
    ...readProjectFile('deploy/prometheus/alerts.yml').matchAll(/cairn_health_condition\{(.*?)\}/g),
  ].map(([, text]) => [...text!.matchAll(/(\w+)(=|!=|!~)"(.*?)"/g)]);
  const isMatched = (labels: Readonly<Record<string, string>>) =>
    selectors.some((selector) =>
      selector.every(
        ([, name, operator, value]) => value!.split('|').includes(labels[name!] ?? '') === (operator === '='),
      ),
    );
  const all = listed.flatMap(({ code, parts }) =>
    parts.flatMap((part) => ['degraded', 'unknown', 'failing'].map((state) => ({ part, code, state }))),
  );
  expect(all.filter((labels) => !isMatched(labels))).toEqual([]);
});

it('without metadata, the metrics have only the conditions that the probes name', () => {
  const serving = new ServingState();
  const monitor = new HealthMonitor({ nodeId: 'secret', serving, clock: new ManualClock() });
  const finding = { state: 'failing', message: 'secret', advice: 'secret' } as const;
  monitor.reporter('metadata')([{ ...finding, code: 'no_leader', refusesWrites: true }]);
  monitor.reporter('disk')([{ ...finding, code: 'no_space', refusesWrites: true }]);
  monitor.reporter('scrub')([{ ...finding, code: 'damaged_blobs' }]);
  expect(outageMetrics(monitor.probed).split('\n').slice(1)).toEqual([
    `cairn_health_condition{part="metadata",code="${serving.reason}",state="failing"} 1`,
    '',
  ]);
});
