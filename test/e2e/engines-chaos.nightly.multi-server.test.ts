// Chaos test of three servers backed by a bucket, and by etcd or PostgreSQL, while clients store and delete. Servers, the
// metadata engine and the object store are killed or paused, and the network to the bucket is unreliable. Every
// acknowledged operation must hold.

import { expect } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { cairnServer, type LocalProcess } from '../../tools/processes/local-process.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { ClusterLoad } from '../support/cluster/cluster-load.js';
import { findMissing } from '../support/cluster/cluster-replicas.js';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { startFaultyProxy } from '../support/network/faulty-proxy.js';
import { freePorts } from '../support/network/free-ports.js';
import { bundledCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { itChaos } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

/** Each starts the processes of a metadata engine. */
const engines = {
  etcd: () => startEtcd(etcdProgram!, 3),
  async postgres() {
    const { server, stop } = await startPostgres(postgresPrograms!);
    return { members: [server], stop };
  },
};

const pause = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** The event log, for diagnosing a failure. */
const events: string[] = [];

/** Kills or pauses one process at a time. */
async function lose(
  processes: ReadonlyMap<string, LocalProcess>,
  lost: Set<string>,
  random: SeededRandom,
  seconds: number,
) {
  const until = Date.now() + 1000 * seconds;
  const names = [...processes.keys()];
  for (let turn = 0; turn < 4 || Date.now() < until; turn++) {
    // Every run includes one fault of each kind.
    const name = ['server-1', 'metadata-1', 'bucket'][turn] ?? random.pick(names);
    const one = processes.get(name)!;
    const isKilled = random.chance(0.6);
    events.push(`${new Date().toISOString()} ${name} ${isKilled ? 'is killed' : 'hangs'}`);
    lost.add(one.url);
    if (isKilled) await one.kill();
    else one.freeze();
    await pause(random.between(500, random.chance(0.2) ? 40_000 : 4000));
    if (isKilled) await one.start();
    else one.thaw();
    lost.delete(one.url);
    events.push(`${new Date().toISOString()} ${name} is back`);
    await pause(random.between(500, 3000));
  }
}

function chaosTest(engine: keyof typeof engines, weed: string): void {
  itChaos('loses nothing that was acknowledged', 20, async ({ seed, seconds }) => {
    await withDirectory(async (directory) => {
      const random = seededRandom(seed);
      const bucket = await startSeaweed(weed);
      const proxy = await startFaultyProxy(bucket.url, random);
      const cluster = await engines[engine]();
      const ports = await freePorts(3);
      const flags = ['--store', 's3://cairn/chaos', '--meta', engine];
      const deps = {
        directory,
        flags: [...flags, ...cluster.members.flatMap(({ url }) => [`--${engine}`, url])],
        variables: { ...bucket.variables, AWS_ENDPOINT_URL: proxy.url },
      };
      const servers = ports.map((port, at) =>
        cairnServer(bundledCairn, `server-${at + 1}`, {
          ...deps,
          port,
          flags: [...deps.flags, `--workers=${at === 0 ? 2 : 0}`],
        }),
      );
      const urls = servers.map(({ url }) => url);
      const lost = new Set<string>();
      try {
        await Promise.all(servers.map((server) => server.start()));
        proxy.share = 0.01;
        const load = new ClusterLoad({ urls, directory, seed, isUp: (url) => !lost.has(url) });
        const { ledger } = load;
        const processes = new Map<string, LocalProcess>([
          ['bucket', bucket],
          ...servers.map((server, at) => [`server-${at + 1}`, server] as const),
          ...cluster.members.map((member, at) => [`metadata-${at + 1}`, member] as const),
        ]);
        await lose(processes, lost, random, seconds).finally(() => load.end());
        proxy.share = 0;
        const { blobs, deletedBlobs, files, trees, troubles } = ledger;
        const counts = Object.entries({ blobs, deletedBlobs, files, trees }).map(
          ([kind, { size }]) => `${kind}: ${size}`,
        );
        process.stderr.write(`${counts.join(', ')}, failed calls: ${troubles.length}\n`);
        for (const url of urls) {
          expect(await findMissing(url, ledger, directory)).toEqual([]);
          const client = connect(url);
          const missing = await client.missing([...deletedBlobs.values()]);
          expect(missing.length).toBe(deletedBlobs.size);
          client.close();
        }
        // Calls may fail while the object store or a quorum is down, but only with these codes.
        expect(troubles.filter((trouble) => !/: (unavailable|timeout): /.test(trouble))).toEqual([]);
      } catch (error) {
        process.stderr.write(`${events.join('\n')}\n`);
        throw error;
      } finally {
        await Promise.all(servers.map((server) => server.kill()));
        await cluster.stop();
        await proxy.close();
        await bucket.stop();
      }
    });
  });
}

describeWith('with SeaweedFS and etcd', 'weed and etcd', etcdProgram && weedProgram, (weed) => chaosTest('etcd', weed));
describeWith('with SeaweedFS and PostgreSQL', 'weed and postgres', postgresPrograms && weedProgram, (weed) =>
  chaosTest('postgres', weed),
);
