// Servers of a cluster are lost in all ways and come back, while clients store and delete. Whatever was answered must hold.

import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { countUnsettled, findMissing, findWrongCopies } from '../support/cluster-copies.js';
import { ClusterLoad } from '../support/cluster-load.js';
import { clusterTroubles, type Trouble } from '../support/cluster-troubles.js';
import { withDirectory } from '../support/local-store.js';
import { type Host, isInOwnNetwork, makeHosts, ownNetworks, runInOwnNetwork } from '../support/own-network.js';
import { RaftProcesses } from '../support/raft-processes.js';
import { seededRandom } from '../support/random.js';
import { describeWith } from '../support/shared.js';
import { makeSmallDisk, type SmallDisk, smallDisks } from '../support/small-disk.js';

const seconds = Number(process.env.CAIRN_SECONDS ?? 20);
const seed = Number(process.env.CAIRN_SEED ?? 1);
/** Three, four or five. */
const serversCount = 3 + ((seed + 2) % 3);

const pause = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** What has happened, for whoever has to find out why the test has failed. */
const events: string[] = [];
const tell = (event: string) => void events.push(`${new Date().toISOString()} ${event}`);

/** One server after the other is lost for a while, so that the others are always a majority. */
async function loseServers(group: RaftProcesses, troubles: readonly Trouble[], lost: Set<string>): Promise<void> {
  const random = seededRandom(seed);
  const until = Date.now() + 1000 * seconds;
  const lose = async (name: string, { what, begin }: Trouble) => {
    const url = group.urlOf(name)!;
    tell(`${name} ${what}`);
    lost.add(url);
    const end = await begin(name);
    await pause(random.between(500, random.chance(0.3) ? 25_000 : 5000));
    await end();
    lost.delete(url);
    tell(`${name} is back`);
    await pause(random.between(500, 4000));
  };
  for (let turn = 0; turn < 2 || Date.now() < until; turn++) {
    // Those that come first are tried in every run.
    const trouble = troubles[turn] ?? random.pick(troubles);
    const leader = turn % 2 === 0 ? await group.leader() : undefined;
    await lose(trouble.only ?? leader ?? random.pick(group.names), trouble);
    // As for an upgrade.
    if (turn % 10 === 9) {
      for (const each of group.names) await lose(each, troubles.find(({ what }) => what === 'is stopped')!);
    }
  }
}

/** Servers on hosts of their own can lose each other; without any they all run here. */
async function expectNothingLost(hosts: readonly Host[]): Promise<void> {
  await withDirectory(async (directory) => {
    const disks = new Map<string, SmallDisk>();
    if (smallDisks !== undefined) {
      const disk = await makeSmallDisk('8g');
      await symlink(disk.directory, join(directory, 'master-1'));
      disks.set('master-1', disk);
    }
    const group = await (hosts.length > 0
      ? RaftProcesses.startOn(hosts, directory)
      : RaftProcesses.start(directory, serversCount));
    const lost = new Set<string>();
    const load = new ClusterLoad({ urls: group.urls, directory, seed, isUp: (url) => !lost.has(url) });
    const settled = () => expect.poll(() => countUnsettled(group.urls), { timeout: 600_000, interval: 2000 }).toBe(0);
    try {
      const { ledger } = load;
      await loseServers(group, clusterTroubles({ group, hosts, disks, settled }), lost).finally(() => load.end());
      const { blobs, deletedBlobs, files, deletedFiles, trees, slow } = ledger;
      const counts = Object.entries({ blobs, deletedBlobs, files, deletedFiles, trees }).map(
        ([kind, stored]) => `${kind}: ${stored.size}`,
      );
      process.stderr.write(`${counts.join(', ')}, slow calls: ${slow.length}\n`);
      for (const url of group.urls) expect(await findMissing(url, ledger, directory)).toEqual([]);
      await settled();
      expect(ledger.troubles).toEqual([]);
      await group.stop();
      const directories = group.names.map((name) => join(directory, name));
      expect(await findWrongCopies(directories, ledger)).toEqual([]);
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

const what = 'loses nothing that was answered, and nobody notices that one server is lost';
const timeout = 1000 * (600 + 4 * seconds);
if (isInOwnNetwork) it(what, { timeout }, async () => expectNothingLost(await makeHosts(serversCount)));
else if (ownNetworks === undefined) it(what, { timeout }, () => expectNothingLost([]));

if (!isInOwnNetwork) {
  describeWith('with connections that are cut', 'root, unshare and ip', ownNetworks, () => {
    it(what, { timeout: timeout + 60_000 }, async ({ signal }) => {
      expect(await runInOwnNetwork(import.meta.filename, signal)).toBe(0);
    });
  });
}

it.skipIf(smallDisks === undefined || isInOwnNetwork)('goes on when the disk of one server is full', async () => {
  const disk = await makeSmallDisk('64m');
  try {
    await withDirectory(async (directory) => {
      await symlink(disk.directory, join(directory, 'master-3'));
      const group = await RaftProcesses.start(directory, 3);
      const client = connect(group.urls);
      try {
        const random = seededRandom(seed);
        const blobs = Array.from({ length: 40 }, () => random.bytes(2_000_000));
        const digests = [];
        for (const bytes of blobs) digests.push((await client.put(bytes)).digest);
        for (const url of group.urls) {
          const reader = connect(url);
          for (const [at, digest] of digests.entries()) {
            const pieces: Uint8Array[] = [];
            for await (const piece of reader.get(digest)) pieces.push(piece);
            expect(Buffer.concat(pieces).equals(blobs[at]!)).toBe(true);
          }
          reader.close();
        }
      } finally {
        client.close();
        await group.stop();
      }
    });
  } finally {
    await disk.remove();
  }
});
