// Chaos test: servers of a cluster fail in various ways and recover while clients store and delete. Every acknowledged
// operation must hold.

import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ClusterLoad } from '../support/cluster/cluster-load.js';
import { findMissing, findWrongReplicas } from '../support/cluster/cluster-replicas.js';
import { clusterTroubles, type Trouble } from '../support/cluster/cluster-troubles.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { makeSmallDisk, type SmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { type Host, isInOwnNetwork, makeHosts, ownNetworks, runInOwnNetwork } from '../support/network/own-network.js';
import { describeWith } from '../support/runner/shared.js';
import { type Chaos, itChaos } from '../support/simulation/it-random.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

/** Three, four or five. */
const serversCountOf = (seed: number) => 3 + ((seed + 2) % 3);

const pause = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** The event log, for diagnosing a failure. */
const events: string[] = [];
const logEvent = (event: string) => void events.push(`${new Date().toISOString()} ${event}`);

/** Takes down one server at a time, so that the others keep a quorum. */
async function loseServers(
  group: RaftProcesses,
  troubles: readonly Trouble[],
  lost: Set<string>,
  { seed, seconds }: Chaos,
): Promise<void> {
  const random = seededRandom(seed);
  const until = Date.now() + 1000 * seconds;
  const lose = async (name: string, { what, begin }: Trouble) => {
    const url = group.urlOf(name)!;
    logEvent(`${name} ${what}`);
    lost.add(url);
    const end = await begin(name);
    await pause(random.between(500, random.chance(0.3) ? 25_000 : 5000));
    await end();
    lost.delete(url);
    logEvent(`${name} is back`);
    await pause(random.between(500, 4000));
  };
  for (let turn = 0; turn < 2 || Date.now() < until; turn++) {
    // The first faults in the list occur in every run.
    const trouble = troubles[turn] ?? random.pick(troubles);
    const leader = turn % 2 === 0 ? await group.leader() : undefined;
    await lose(trouble.only ?? leader ?? random.pick(group.names), trouble);
    // A rolling restart, as in an upgrade.
    if (turn % 10 === 9) {
      for (const each of group.names) await lose(each, troubles.find(({ what }) => what === 'is stopped')!);
    }
  }
}

/** Each server runs on a host of its own, so that the test can cut its connections. */
async function expectNothingLost(hosts: readonly Host[], chaos: Chaos): Promise<void> {
  await withDirectory(async (directory) => {
    const disks = new Map<string, SmallDisk>();
    if (smallDisks !== undefined) {
      const disk = await makeSmallDisk('8g');
      await symlink(disk.directory, join(directory, 'master-1'));
      disks.set('master-1', disk);
    }
    const group = await RaftProcesses.startOn(hosts, directory);
    const lost = new Set<string>();
    const load = new ClusterLoad({ urls: group.urls, directory, seed: chaos.seed, isUp: (url) => !lost.has(url) });
    try {
      const { ledger } = load;
      await loseServers(group, clusterTroubles({ group, hosts, disks }), lost, chaos).finally(() => load.end());
      const { blobs, deletedBlobs, files, deletedFiles, trees, slow } = ledger;
      const counts = Object.entries({ blobs, deletedBlobs, files, deletedFiles, trees }).map(
        ([kind, stored]) => `${kind}: ${stored.size}`,
      );
      process.stderr.write(`${counts.join(', ')}, slow calls: ${slow.length}\n`);
      for (const url of group.urls) expect(await findMissing(url, ledger, directory)).toEqual([]);
      await group.settled();
      expect(ledger.troubles).toEqual([]);
      await group.stop();
      const directories = group.names.map((name) => join(directory, name));
      expect(await findWrongReplicas(directories, ledger)).toEqual([]);
    } catch (error) {
      const logs = group.names.map((name) => `${name}:\n${group.log(name)}`);
      const statuses = (await group.statuses()).map((status) => JSON.stringify(status));
      process.stderr.write(`${[...events, ...load.ledger.slow, ...logs, ...statuses].join('\n')}\n`);
      throw error;
    } finally {
      await group.stop();
      for (const disk of disks.values()) await disk.remove();
    }
  });
}

const title = 'loses nothing that was acknowledged, and fails no request while one server is lost';
const defaultSeconds = 20;

if (isInOwnNetwork) {
  itChaos(title, defaultSeconds, async (chaos) =>
    expectNothingLost(await makeHosts(serversCountOf(chaos.seed)), chaos),
  );
} else {
  describeWith('in a network namespace', 'root, unshare and ip', ownNetworks, () => {
    itChaos(title, defaultSeconds, async (chaos) => {
      expect(await runInOwnNetwork(import.meta.filename, chaos)).toBe(0);
    });
  });
}
