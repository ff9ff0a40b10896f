// A small, warm cache under a steady load of builds, through a backup and `kill -9`, in every deployment.

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, type ExpectStatic, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type Seaweed, startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { type EtcdCluster, etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { freePorts } from '../support/network/free-ports.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const blobBytes = 400_000;
const cacheFlags = (keep: string) => ['--max-size', '16MiB', '--keep', keep];

interface Deployment {
  urls(): readonly string[];
  /** Starts the servers that are not running. */
  start(flags: readonly string[]): Promise<void>;
  /** Stops the servers gracefully, and starts them again. */
  restart(flags: readonly string[]): Promise<void>;
  /** Kills the first server, or all. */
  kill(): Promise<void>;
  close(): Promise<unknown>;
}

interface ServersOptions {
  readonly count: number;
  readonly flags: readonly string[];
  readonly variables?: Readonly<Record<string, string>>;
}

/** Of several servers, only the first is killed. */
async function servers(directory: string, { count, flags, variables = {} }: ServersOptions): Promise<Deployment> {
  const ports = await freePorts(count);
  const running = new Map<number, CairnServerProcess>();
  const end = async (index: number, signal: NodeJS.Signals) => {
    await running.get(index)?.stop(signal);
    running.delete(index);
  };
  const start = async (more: readonly string[]) => {
    for (const [index, port] of ports.entries()) {
      if (running.has(index)) continue;
      const own = ['--node-id', `s${index}`, '--data', join(directory, `s${index}`), '--listen', `127.0.0.1:${port}`];
      running.set(index, await startCairnServer([...own, ...flags, ...more], { ownProcess: true, env: variables }));
    }
  };
  return {
    urls: () => ports.map((port) => `http://127.0.0.1:${port}`),
    start,
    async restart(more) {
      // One at a time, because servers that share a bucket hand their leases to each other.
      for (const index of [...ports.keys()].reverse()) {
        await end(index, 'SIGTERM');
        await start(more);
      }
    },
    kill: () => end(0, 'SIGKILL'),
    close: () => Promise.all([...running.keys()].map((index) => end(index, 'SIGKILL'))),
  };
}

/** All three are killed together, so that no survivor knows the leases. */
function replicas(directory: string): Deployment {
  let group: RaftProcesses | undefined;
  const flags: string[] = [];
  const end = async (signal: NodeJS.Signals) => {
    await Promise.all(group!.names.map((name) => group!.kill(name, signal)));
  };
  const start = async (more: readonly string[]) => {
    flags.splice(0, flags.length, '--workers', '1', ...more);
    if (group === undefined) group = await RaftProcesses.start(directory, 3, { flags });
    else await Promise.all(group.names.map((name) => group!.start(name)));
  };
  return {
    urls: () => group!.urls,
    start,
    restart: (more) => end('SIGTERM').then(() => start(more)),
    kill: () => end('SIGKILL'),
    close: async () => group?.stop(),
  };
}

/** Builds that rely on their leases. Each call goes to the next server. */
class Builds {
  readonly leased: string[] = [];
  readonly #random = seededRandom(1);
  #turn = 0;

  constructor(
    private readonly deployment: Deployment,
    private readonly expect: ExpectStatic,
  ) {}

  get url(): string {
    const urls = this.deployment.urls();
    return urls[this.#turn++ % urls.length]!;
  }

  async store(): Promise<string> {
    const body = this.#random.bytes(blobBytes);
    const response = await fetch(`${this.url}/blobs`, { method: 'POST', body });
    this.expect(response.status, await response.text()).toBe(201);
    return hashHex(digestBlob(body).hash);
  }

  /** Leases an input, and resolves to false if the server no longer has it. */
  async lease(hash: string, url = this.url): Promise<boolean> {
    const digests = [{ sizeBytes: blobBytes, blake3: Buffer.from(hash, 'hex').toString('base64') }];
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ digests }),
    };
    const response = await fetch(`${url}/cairn.v1.BlobService/FindMissing`, request);
    const result = (await response.json()) as { missing?: unknown[] };
    this.expect(result).toMatchObject({ keptUntilMs: this.expect.any(String) });
    if (result.missing !== undefined) return false;
    this.leased.push(hash);
    return true;
  }

  async run(count: number): Promise<void> {
    for (let build = 0; build < count; build++) {
      this.leased.push(await this.store());
      this.expect(await this.lease(this.leased[0]!)).toBe(true);
      await delay(100);
    }
  }

  /** Uses a listing, because a lookup would withdraw a blob from an eviction in a bucket. */
  async present(hashes: readonly string[]): Promise<string[]> {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"pageSize":100}' };
    const response = await fetch(`${this.url}/cairn.v1.BlobService/List`, request);
    const { digests } = (await response.json()) as { digests: { blake3: string }[] };
    const listed = digests.map(({ blake3 }) => Buffer.from(blake3, 'base64').toString('hex'));
    return hashes.filter((hash) => listed.includes(hash));
  }
}

async function leasedBytes(url: string): Promise<number> {
  return Number(/^cairn_cache_leased_bytes (\S+)$/m.exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
}

/**
 * The cache is warmed up with short leases, and then runs with leases of an hour, so that no lease expires during the
 * test. The builds lease 12.4 MB, and fit only if most of the 12 MB of old blobs are evicted.
 */
async function survive(expect: ExpectStatic, directory: string, deployment: Deployment): Promise<void> {
  const builds = new Builds(deployment, expect);
  try {
    await deployment.start(cacheFlags('1s'));
    const old: string[] = [];
    while (old.length < 30) old.push(await builds.store());
    for (const url of deployment.urls()) await expect.poll(() => leasedBytes(url), { interval: 300 }).toBe(0);
    // A hand-over extends a lease by a second.
    await delay(3000);
    await deployment.restart(cacheFlags('1h'));

    const backup = runCairn(['backup', join(directory, 'backup')], { server: builds.url, ownProcess: true });
    await builds.run(3);
    expect(await backup).toMatchObject({ code: 0 });
    await builds.run(9);

    // Without these leases, the oldest blobs would be evicted first. An eviction may still be removing listed blobs.
    let granted = 0;
    for (const hash of await builds.present(old)) {
      if (granted < 3 && (await builds.lease(hash, deployment.urls()[0]))) granted++;
    }
    expect(granted).toBe(3);
    await deployment.kill();
    await deployment.start(cacheFlags('1h'));
    await builds.run(16);
    await expect.poll(async () => (await builds.present(old)).length, { interval: 300 }).toBeLessThanOrEqual(13);
    expect(await builds.present(builds.leased)).toEqual(builds.leased);
  } finally {
    await deployment.close();
  }
}

it.concurrent.for([0, 3])('keeps taking writes on a disk with %i workers', (workers, { expect }) =>
  withDirectory(async (directory) =>
    survive(expect, directory, await servers(directory, { count: 1, flags: ['--workers', `${workers}`] })),
  ),
);

it.concurrent('keeps taking writes on three replicas', ({ expect }) =>
  withDirectory(async (directory) => {
    await mkdir(join(directory, 'nodes'));
    await survive(expect, directory, replicas(join(directory, 'nodes')));
  }));

const programs = etcdProgram && weedProgram ? { etcd: etcdProgram, weed: weedProgram } : undefined;

describeWith('on a bucket', 'weed and etcd', programs, ({ etcd, weed }) => {
  let bucket: Seaweed;
  let metadata: EtcdCluster;
  beforeAll(async () => {
    [bucket, metadata] = await Promise.all([startSeaweed(weed), startEtcd(etcd, 1)]);
  });
  afterAll(() => Promise.all([bucket.stop(), metadata.stop()]));

  it.concurrent('keeps evicting with one server', ({ expect }) =>
    withDirectory(async (directory) => {
      const options = { count: 1, flags: ['--store', 's3://cairn/one'], variables: bucket.variables };
      await survive(expect, directory, await servers(directory, options));
    }));

  it.concurrent('keeps evicting with two servers, of which one is killed', ({ expect }) =>
    withDirectory(async (directory) => {
      const flags = ['--store', 's3://cairn/two', '--meta', 'etcd', '--etcd', metadata.endpoints[0]!];
      await survive(expect, directory, await servers(directory, { count: 2, flags, variables: bucket.variables }));
    }));
});
