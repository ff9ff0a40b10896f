// Clients store and read through the libraries while a cluster is upgraded from the last release, and then while one node
// at a time is sick. No call may fail, nothing may be lost, and the cluster must name each fault and recover by itself.

import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'vitest';
import type { HealthReport } from '../../src/base/monitoring/health.js';
import { ClusterLoad } from '../support/cluster/cluster-load.js';
import { findMissing, findWrongReplicas } from '../support/cluster/cluster-replicas.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { makeSmallDisk, type SmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { makeStallingDisks, stallingDisks } from '../support/disk/stalling-disks.js';
import {
  isInOwnNetwork,
  losePackets,
  makeHosts,
  ownNetworks,
  runInOwnNetwork,
  throttle,
} from '../support/network/own-network.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { type Chaos, itChaos } from '../support/simulation/it-random.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

interface Sickness {
  /** The condition that the other nodes must report. */
  readonly code: string;
  readonly failsProbe: boolean;
  /** The indexes of the nodes that can have it. */
  readonly among: readonly number[];
  /** Returns a function that heals the node. */
  begin(at: number): (() => void) | Promise<() => void>;
}

const patiently = { interval: 1000, timeout: 120_000 };
const log = (event: string) => process.stderr.write(`${new Date().toISOString()} ${event}\n`);
const probe = async (url: string) => (await fetch(`${url}/healthz`)).status;

async function conditionsAt(url: string): Promise<string[]> {
  const { data } = (await (await fetch(`${url}/api/v1/health`)).json()) as { data: HealthReport };
  return data.conditions.map(({ code, node, message }) => `${code} ${node}: ${message}`);
}

async function upgrade(group: RaftProcesses): Promise<void> {
  group.program = undefined;
  for (const name of group.names) {
    log(`upgrading ${name}`);
    await group.kill(name, 'SIGTERM');
    await group.start(name);
    await group.settled();
  }
}

async function sicken(group: RaftProcesses, { code, failsProbe, begin }: Sickness, at: number, milliseconds: number) {
  const [name, other] = [group.names[at]!, group.names[(at + 1) % 3]!];
  const [url, server] = [group.urlOf(name)!, group.urlOf(other)!];
  // An earlier fault may have left this condition.
  await expect.poll(() => conditionsAt(server), patiently).not.toContainEqual(expect.stringMatching(`^${code} `));
  log(`${code} begins on ${name}; the leader is ${await group.leader()}`);
  const heal = await begin(at);
  const lasted = pause(milliseconds);
  try {
    if (failsProbe) await expect.poll(() => probe(url), patiently).toBe(503);
    await expect
      .poll(() => conditionsAt(server), patiently)
      .toContainEqual(expect.stringMatching(`^${code} .*${name}`));
    log(`${code} is reported`);
    await lasted;
    await expect.poll(() => probe(server), patiently).toBe(200);
  } finally {
    heal();
  }
  log(`${code} ends`);
  await expect.poll(() => probe(url), patiently).toBe(200);
  expect(await runCairn(['cluster', 'ok-to-stop', other, '--wait', '5m'], { server })).toMatchObject({ code: 0 });
  await group.settled();
}

async function run(directory: string, disk: SmallDisk, { seed, seconds }: Chaos): Promise<void> {
  const hosts = await makeHosts(3);
  const { env, stall } = makeStallingDisks(directory);
  await symlink(disk.directory, join(directory, 'master-1'));
  const group = await RaftProcesses.startOn(hosts, directory, { env, program: await compileRelease('0.11.0') });
  const blockCalls = (at: number) => {
    const ends = hosts.toSpliced(at, 1).map((other) => losePackets(hosts[at]!, other, 9000));
    return () => {
      for (const end of ends) end();
    };
  };
  const sicknesses: readonly Sickness[] = [
    { code: 'disk_stalled', failsProbe: true, among: [1, 2], begin: (at) => stall(group.names[at]!) },
    { code: 'slow_replica', failsProbe: false, among: [0, 1, 2], begin: (at) => throttle(hosts[at]!, '5mbit') },
    { code: 'replicas_unreachable', failsProbe: true, among: [0, 1, 2], begin: blockCalls },
    { code: 'no_space', failsProbe: true, among: [0], begin: () => disk.fill().then(() => disk.makeSpace) },
  ];
  const { urls } = group;
  const random = seededRandom(seed);
  // The pause keeps the data of a long run within the small disk.
  const load = new ClusterLoad({
    urls,
    directory,
    seed,
    isUp: (url) => group.urls.includes(url),
    pauseMilliseconds: Math.max(400, 2 * seconds),
  });
  const { ledger } = load;
  try {
    await upgrade(group);
    for (const sickness of sicknesses) {
      await sicken(group, sickness, random.pick(sickness.among), (1000 * seconds) / sicknesses.length);
    }
    await load.end();
    log(`files: ${ledger.files.size}, blobs: ${ledger.blobs.size}, slow calls:\n${ledger.slow.join('\n')}`);
    expect([...ledger.troubles, ...ledger.refusals]).toEqual([]);
    for (const url of urls) expect(await findMissing(url, ledger, directory)).toEqual([]);
    await group.settled();
    await group.stop();
    expect(
      await findWrongReplicas(
        group.names.map((name) => join(directory, name)),
        ledger,
      ),
    ).toEqual([]);
  } catch (error) {
    log([...ledger.troubles, ...group.names.map((name) => `${name}:\n${group.log(name)}`)].join('\n'));
    throw error;
  } finally {
    await load.end();
    await group.stop();
  }
}

const title = 'loses nothing, and fails no request, in an upgrade and while one node is sick';
const defaultSeconds = 40;

if (isInOwnNetwork) {
  itChaos(title, defaultSeconds, async (chaos) => {
    const disk = await makeSmallDisk('8g');
    await withDirectory((directory) => run(directory, disk, chaos)).finally(() => disk.remove());
  });
} else {
  const isPossible = ownNetworks && smallDisks && stallingDisks && findRelease('0.11.0');
  describeWith('in a network namespace', 'root, unshare, ip, cc and the whole git history', isPossible, () => {
    itChaos(title, defaultSeconds, async (chaos) => {
      // The namespace cannot reach the registry.
      await compileRelease('0.11.0');
      expect(await runInOwnNetwork(import.meta.filename, chaos)).toBe(0);
    });
  });
}
