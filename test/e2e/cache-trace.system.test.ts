// The benchmark's trace of builds against a full cache, while an operator works on it and servers fail. The cache grows
// with the duration, to 1 GiB at half an hour.

import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import { BuildTrace } from '../../bench/build-trace.js';
import { GrpcConnection } from '../../bench/grpc-load.js';
import { TraceClient, WrongBytes } from '../../bench/trace-client.js';
import { runCairn, startCairnServer } from '../support/cairn-process.js';
import { type Chaos, itChaos } from '../support/it-random.js';
import { withDirectory } from '../support/local-store.js';
import { projectRoot } from '../support/project-root.js';
import { RaftProcesses } from '../support/raft-processes.js';

const mib = 2 ** 20;
const [clientsCount, lookupsPerSecond] = [16, 60];

class Builds {
  readonly cacheBytes: number;
  readonly client = new TraceClient();
  /** While this is set, the clients stop at their first error. */
  isServerDown = false;
  readonly #trace: BuildTrace;

  constructor(private readonly chaos: Chaos) {
    this.cacheBytes = Math.min(1024, Math.max(12, Math.ceil(0.6 * chaos.seconds))) * mib;
    this.#trace = new BuildTrace(this.cacheBytes, chaos.seed);
  }

  /** Makes lookups for this fraction of the test's time, and until `meanwhile` has ended. */
  async run(urls: readonly string[], fraction: number, meanwhile: () => Promise<unknown> = async () => {}) {
    const connections = await Promise.all([...urls, ...urls].map((url) => GrpcConnection.open(url)));
    const start = performance.now();
    let [count, isWorking] = [0, true];
    const lookUp = async () => {
      while (isWorking || performance.now() < start + 1000 * fraction * this.chaos.seconds) {
        const index = count++;
        await delay(Math.max(0, start + (1000 * index) / lookupsPerSecond - performance.now()));
        await this.client.lookUp(connections[index % connections.length]!, this.#trace.next());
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
      while (this.client.refusals.length === 0 && (await evicted()) === before) await delay(500);
    });
    expect(await evicted()).toBeGreaterThan(before);
  }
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

async function expectFull(urls: readonly string[], { cacheBytes, client }: Builds): Promise<void> {
  for (const bytes of await metric(urls, 'cairn_store_stored_bytes')) {
    expect(bytes).toBeLessThan(cacheBytes);
    expect(bytes).toBeGreaterThan(0.5 * cacheBytes);
  }
  expect(client.hits).toBeGreaterThan(0.3 * client.lookups);
}

itChaos('one server refuses nothing, and serves no wrong byte', 10, (chaos) =>
  withDirectory(async (directory) => {
    const builds = new Builds(chaos);
    const flags = ['--data', join(directory, 'data'), '--cache', `${builds.cacheBytes}`, '--workers', '2'];
    const installed = { ownProcess: true, program: join(projectRoot, 'bin/cairn'), node: process.execPath };
    let server = await startCairnServer(flags, installed);
    try {
      await builds.runUntilEviction([server.url], 0.5);
      await builds.run([server.url], 0.35, () => backUpAndScrub(server.url, directory));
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
    const builds = new Builds(chaos);
    const group = await RaftProcesses.start(directory, 3, { flags: ['--cache', `${builds.cacheBytes}`] });
    try {
      // The clients do not retry, so they must meet neither an incomplete placement nor an election.
      const write = { method: 'POST', body: 'ready', headers: { 'cairn-copies': '3' } };
      for (const url of group.urls) await expect.poll(async () => (await fetch(`${url}/blobs`, write)).ok).toBe(true);
      await builds.runUntilEviction(group.urls, 0.55);
      let leader: string | undefined;
      while (leader === undefined) leader = await delay(100).then(() => group.leader());
      const follower = group.names.find((name) => name !== leader)!;
      const survivors = group.urls.filter((url) => url !== group.urlOf(follower));
      await builds.run(survivors, 0, () => group.kill(follower));
      await builds.runUntilEviction(survivors, 0.15);
      await builds.run(group.urls, 0.3, () => backUpAndScrub(group.urls[0]!, directory));
      await expectFull(group.urls, builds);
    } finally {
      await group.stop();
    }
  }),
);
