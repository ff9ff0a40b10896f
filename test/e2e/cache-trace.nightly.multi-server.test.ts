// The benchmark's trace of builds against a full cache, while an operator works on it and servers fail. The cache grows
// with the duration, up to 1 GiB.

import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import { BuildTrace } from '../../bench/build-trace.js';
import { GrpcConnection, GrpcFailure } from '../../bench/grpc-load.js';
import { cacheDefaults } from '../../bench/servers.js';
import { type Caller, TraceClient, WrongBytes } from '../../bench/trace-client.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { type Chaos, itChaos } from '../support/simulation/it-random.js';
import { withDirectory } from '../support/stores/local-store.js';

const mib = 2 ** 20;
const clientsCount = 16;
const [unavailable, retriesCountMax] = [14, 20];

class Builds {
  readonly cacheBytes: number;
  readonly client = new TraceClient();
  /** While this is set, the clients stop at their first error. */
  isServerDown = false;
  readonly #trace: BuildTrace;

  constructor(
    private readonly chaos: Chaos,
    private readonly lookupsPerSecond: number,
  ) {
    this.cacheBytes = Math.min(1024, Math.max(8, Math.ceil((chaos.seconds * lookupsPerSecond) / 100))) * mib;
    this.#trace = new BuildTrace(this.cacheBytes, chaos.seed);
  }

  /** Makes lookups for this fraction of the test's time, and until `meanwhile` has ended. */
  async run(urls: readonly string[], fraction: number, meanwhile: () => Promise<unknown> = async () => {}) {
    const connections = await Promise.all([...urls, ...urls].map((url) => GrpcConnection.open(url)));
    const callers = urls.length > 1 ? connections.map(retrying) : connections;
    const start = performance.now();
    let [count, isWorking] = [0, true];
    const lookUp = async () => {
      while (isWorking || performance.now() < start + 1000 * fraction * this.chaos.seconds) {
        const index = count++;
        await delay(Math.max(0, start + (1000 * index) / this.lookupsPerSecond - performance.now()));
        await this.client.lookUp(callers[index % callers.length]!, this.#trace.next());
      }
    };
    const clients = Array.from({ length: clientsCount }, () =>
      lookUp().catch((error: unknown) => {
        if (!this.isServerDown || error instanceof WrongBytes) throw error;
      }),
    );
    const work = meanwhile().finally(() => {
      isWorking = false;
    });
    await Promise.all([work, ...clients]).finally(() => {
      for (const connection of connections) connection.close();
    });
    expect(this.client.refusals.slice(0, 5)).toEqual([]);
  }

  /** Like `run`, until a server has also evicted a blob. How soon that is depends on how well the outputs compress. */
  async runUntilEviction(urls: readonly string[], fraction: number): Promise<void> {
    const evicted = async () =>
      (await metric(urls, 'cairn_cache_evicted_blobs_total')).reduce((sum, each) => sum + each);
    const before = await evicted();
    await this.run(urls, fraction, async () => {
      while (this.client.refusals.length === 0 && (await evicted()) === before)
        await delay(200 * Math.min(100, this.chaos.seconds));
    });
    expect(await evicted()).toBeGreaterThan(before);
  }
}

/** Like Bazel, retries the calls that meet an election or a failing node. A full cache has another status. */
function retrying(connection: Caller): Caller {
  return {
    async call(request, body) {
      for (let retries = 0; ; retries++) {
        try {
          return await connection.call(request, body);
        } catch (error) {
          if (!(error instanceof GrpcFailure) || error.status !== unavailable || retries === retriesCountMax)
            throw error;
          console.log(`retrying ${request.path}: ${error.message}`);
          body?.splice(0);
          await delay(500 * retries);
        }
      }
    },
  };
}

async function metric(urls: readonly string[], name: string): Promise<number[]> {
  const pages = await Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  return pages.map((page) => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(page)?.[1]));
}

async function backUpAndScrub(server: string, directory: string): Promise<void> {
  for (const args of [
    ['backup', join(directory, 'backup')],
    ['scrub', '--now'],
  ]) {
    const { code, stdout, stderr } = await runCairn(args, { server, ownProcess: true });
    expect(code, stdout + stderr).toBe(0);
  }
}

/** Deletes every third file of a large blob, as a careless cleanup job would. The small cache of a short run may have none. */
async function deleteBlobFiles(data: string, { cacheBytes }: Builds): Promise<void> {
  if (cacheBytes < 128 * mib) return;
  const entries = await readdir(join(data, 'large'), { recursive: true, withFileTypes: true });
  const doomed = entries.filter((entry) => entry.isFile()).filter((_, index) => index % 3 === 0);
  expect(doomed.length).toBeGreaterThan(0);
  for (const { parentPath, name } of doomed) await rm(join(parentPath, name), { force: true });
}

async function logMemory(when: string, { child }: CairnServerProcess): Promise<void> {
  const status = await readFile(`/proc/${child.pid}/status`, 'utf8').catch(() => '');
  console.log(`peak memory ${when}: ${/^VmHWM:\s*(.*)/m.exec(status)?.[1]}`);
}

async function expectFull(urls: readonly string[], { cacheBytes, client }: Builds): Promise<void> {
  for (const bytes of await metric(urls, 'cairn_store_stored_bytes')) {
    expect(bytes).toBeLessThan(cacheBytes);
    expect(bytes).toBeGreaterThan(0.4 * cacheBytes);
  }
  const { lookups, hits, lostHits, uploadedBytes, storeMilliseconds } = client;
  const slowestStore = Math.round(storeMilliseconds.reduce((a, b) => Math.max(a, b)));
  console.log(JSON.stringify({ cacheBytes, lookups, hits, lostHits, uploadedBytes, slowestStore }));
  expect(client.hits).toBeGreaterThan(0.2 * client.lookups);
}

itChaos('one server refuses nothing, and serves no wrong byte', 10, (chaos) =>
  withDirectory(async (directory) => {
    const builds = new Builds(chaos, 60);
    // A run without the checks of buffers measures memory, and so needs the default workers.
    const workers = process.env.CAIRN_CHECK_BUFFERS ? '--workers=2' : cacheDefaults.flag;
    const flags = ['--data', join(directory, 'data'), '--cache', `${builds.cacheBytes}`, workers];
    const installed = { ownProcess: true, program: join(projectRoot, 'bin/cairn'), node: process.execPath };
    let server = await startCairnServer(flags, installed);
    try {
      await builds.runUntilEviction([server.url], 0.5);
      await logMemory('in the first half', server);
      await builds.run([server.url], 0.35, async () => {
        await deleteBlobFiles(join(directory, 'data'), builds);
        await backUpAndScrub(server.url, directory);
      });
      await logMemory('with the backup and the scrub', server);
      await builds.run([server.url], 0, async () => {
        await delay(500);
        builds.isServerDown = true;
        await server.stop('SIGKILL');
      });
      server = await startCairnServer(flags, installed);
      builds.isServerDown = false;
      await builds.runUntilEviction([server.url], 0.15);
      await expectFull([server.url], builds);
    } finally {
      await server.stop('SIGKILL');
    }
  }),
);

itChaos('three nodes do the same while one is stopped', 10, (chaos) =>
  withDirectory(async (directory) => {
    const builds = new Builds(chaos, 15);
    const group = await RaftProcesses.start(directory, 3, { flags: ['--cache', `${builds.cacheBytes}`] });
    try {
      await builds.runUntilEviction(group.urls, 0.1);
      await group.settled();
      const leader = await group.leader();
      const follower = group.names.find((name) => name !== leader)!;
      const survivors = group.urls.filter((url) => url !== group.urlOf(follower));
      await builds.run(survivors, 0, () => group.kill(follower));
      await builds.runUntilEviction(survivors, 0.6);
      await builds.run(group.urls, 0.4, () => backUpAndScrub(group.urls[0]!, directory));
      await expectFull(group.urls, builds);
    } finally {
      await group.stop();
    }
  }),
);
