// A cache of one server or three replicas, under writers and readers that rely on its leases. They send plain HTTP and
// JSON, each request to a random server.

import { mkdtempSync, rmSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Code, type ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { beforeAll, describe, expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { ActionCache } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { type Chaos, itChaos } from '../support/simulation/it-random.js';
import { seededRandom } from '../support/simulation/random.js';

const mib = 2 ** 20;
const bytesMax = 16 * mib;
const flags = ['--max-size', '16MiB', '--keep', '2s', '--workers', '1'];

interface Lease {
  readonly hash: Uint8Array;
  readonly size: number;
  /** When the lease that the server granted expires, in Unix milliseconds. */
  until: number;
}

/**
 * The size of the blob files that existed together at one time. A file counts only if it is still there after all have
 * been measured, since a slow scan would otherwise add evicted files to those that have replaced them.
 */
async function blobBytesIn(data: string): Promise<number> {
  const paths: string[] = [];
  for (const directory of [join(data, 'log'), join(data, 'large')]) {
    for (const name of await readdir(directory, { recursive: true }).catch(() => [])) paths.push(join(directory, name));
  }
  const sizeOf = async (path: string) => {
    const entry = await stat(path).catch(() => undefined);
    return entry?.isFile() ? entry.size : 0;
  };
  const before = await Promise.all(paths.map(sizeOf));
  const after = await Promise.all(paths.map(sizeOf));
  return before.reduce((sum, size, index) => sum + Math.min(size, after[index]!), 0);
}

interface Servers {
  readonly urls: readonly string[];
  readonly directories: readonly string[];
  stop(): Promise<unknown>;
}

async function startOne(work: string): Promise<Servers> {
  const data = join(work, 'data');
  const server = await startCairnServer(['--data', data, ...flags]);
  return { urls: [server.url], directories: [data], stop: () => server.stop() };
}

async function startThree(work: string): Promise<Servers> {
  const group = await RaftProcesses.start(work, 3, { flags });
  return {
    urls: group.urls,
    directories: group.names.map((name) => join(work, name)),
    stop: () => group.stop(),
  };
}

describe.each([
  { name: 'one server', start: startOne },
  { name: 'three servers', start: startThree },
])('a cache on $name', ({ start }) => {
  itChaos('never exceeds its size limit, and evicts no leased blob', 6, (chaos) => useCache(start, chaos));
});

const bazelFlags = ['--max-size', '16MiB', '--workers', '2', '--gateway', 'bazel'];

/** Calls the action cache over gRPC, as Bazel does. Each call has a new connection, for another worker. */
function actionCache(url: string, index: number) {
  const sessionManager = new Http2SessionManager(url);
  const client = createClient(ActionCache, createGrpcTransport({ baseUrl: url, sessionManager }));
  const action = { instanceName: 'main', actionDigest: { hash: String(index).padStart(64, '0'), sizeBytes: 1n } };
  const end = () => sessionManager.abort();
  return {
    store: () =>
      client.updateActionResult({ ...action, actionResult: { stdoutRaw: Buffer.from(`${index}`) } }).finally(end),
    find: () =>
      client
        .getActionResult(action)
        .then(
          () => 'hit',
          ({ code }: ConnectError) => Code[code],
        )
        .finally(end),
  };
}

const indexes = Array.from({ length: 10 }, (_, index) => index);
const findAll = async (url: string) =>
  new Set(await Promise.all(indexes.map((index) => actionCache(url, index).find())));

it('clears a namespace for all workers, and sums their lookups', async () => {
  const work = mkdtempSync(join(tmpdir(), 'cairn-cache-'));
  const { url, stop } = await startCairnServer(['--data', work, ...bazelFlags]);
  try {
    for (const index of indexes) await actionCache(url, index).store();
    expect(await findAll(url)).toEqual(new Set(['hit']));
    expect(JSON.parse((await runCairn(['cache', '--json'], { server: url })).stdout)).toMatchObject({
      keys: 10,
      hits: 10,
    });
    expect(await runCairn(['cache', 'clear', 'bazel/main', '--yes'], { server: url })).toMatchObject({ code: 0 });
    expect(await findAll(url)).toEqual(new Set(['NotFound']));
  } finally {
    await stop();
    rmSync(work, { recursive: true });
  }
});

describe('a cluster that became a cache while all its servers were stopped', () => {
  const cluster = useCluster();
  const cacheFlags = ['--max-size', '16MiB', '--gateway', 'bazel,http'];

  beforeAll(async () => {
    const { group } = cluster();
    await group.stop();
    await Promise.all(group.names.map((name) => group.start(name, cacheFlags)));
    await group.settled();
  });

  it('leases an uploaded blob on its replicas, but no value', async () => {
    const { urls } = cluster().group;
    const send = (method: string, path: string, size: number) =>
      expect
        .poll(async () => (await fetch(urls[0] + path, { method, body: seededRandom(size).bytes(size) })).ok)
        .toBe(true);
    await send('POST', '/blobs', 1000);
    for (const size of [20_000, 300_000, 3_000_000]) await send('PUT', `/cache/ccache/${size}`, size);
    const leasedBytes = async (url: string) =>
      Number(/^cairn_cache_leased_bytes (\S+)$/m.exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
    // A replica that has missed a write leases the copy that it gets later.
    const remote = async () => Math.min(...(await Promise.all(urls.slice(1).map(leasedBytes))));
    await expect.poll(remote).toSatisfy((bytes: number) => bytes > 0 && bytes < 3_000_000);
  });

  it('clears a namespace on all nodes, including one that was away', async () => {
    const { group } = cluster();
    for (const index of indexes) await actionCache(group.urls[index % 3]!, index).store();
    for (const url of group.urls) await expect.poll(() => findAll(url)).toEqual(new Set(['hit']));
    await group.kill('master-3');
    // It fails while the survivors have no leader.
    const clear = () => runCairn(['cache', 'clear', 'bazel/main', '--yes'], { server: group.urls[0] });
    await expect.poll(async () => (await clear()).stderr, { interval: 500 }).toMatch(/^$|has no keys/);
    for (const url of group.urls) expect(await findAll(url)).toEqual(new Set(['NotFound']));
    await group.start('master-3', cacheFlags);
    for (const url of group.urls) expect(await findAll(url)).toEqual(new Set(['NotFound']));
  });

  it('refuses a server without a size limit', async () => {
    const { group } = cluster();
    await group.kill('master-3');
    await expect(group.start('master-3')).rejects.toThrow('start all servers of a cluster with --max-size');
  });
});

async function useCache(start: (work: string) => Promise<Servers>, { seed, seconds }: Chaos): Promise<void> {
  const work = mkdtempSync(join(tmpdir(), 'cairn-cache-'));
  const servers = await start(work);
  let turn = 0;
  const anyUrl = () => servers.urls[turn++ % servers.urls.length]!;
  const leases = new Map<string, Lease>();
  const counts = { written: 0, refused: 0, read: 0, gone: 0, missing: 0 };
  const end = Date.now() + 1000 * seconds;

  async function write(random: ReturnType<typeof seededRandom>): Promise<void> {
    const body = random.bytes(random.chance(0.2) ? random.between(100_000, 500_000) : random.between(1, 50_000));
    const { hash, size } = digestBlob(body);
    const response = await fetch(`${anyUrl()}/blobs/${hashHex(hash)}`, { method: 'PUT', body });
    await response.arrayBuffer();
    expect([201, 507]).toContain(response.status);
    counts[response.ok ? 'written' : 'refused']++;
    const until = Date.parse(response.headers.get('cairn-kept-until') ?? '');
    if (response.ok) leases.set(hashHex(hash), { hash, size, until });
  }

  async function read(name: string, { size, until }: Lease): Promise<void> {
    const response = await fetch(`${anyUrl()}/blobs/${name}`);
    const bytes = new Uint8Array(await response.arrayBuffer());
    const isLate = Date.now() >= until;
    counts[response.ok ? 'read' : 'gone']++;
    if (response.ok) expect([bytes.length, hashHex(digestBlob(bytes).hash)]).toEqual([size, name]);
    else if (!isLate) expect.fail(`${name} was leased for ${until - Date.now()} ms more`);
    else leases.delete(name);
  }

  async function ask(some: readonly (readonly [string, Lease])[]): Promise<void> {
    const digests = some.map(([, { hash, size }]) => ({
      sizeBytes: size,
      blake3: Buffer.from(hash).toString('base64'),
    }));
    const response = await fetch(`${anyUrl()}/cairn.v1.BlobService/FindMissing`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ digests }),
    });
    const { missing = [], keptUntilMs } = (await response.json()) as {
      missing?: { blake3: string }[];
      keptUntilMs: string;
    };
    const absent = new Set(missing.map(({ blake3 }) => Buffer.from(blake3, 'base64').toString('hex')));
    for (const [name, blob] of some) {
      if (!absent.has(name)) blob.until = Number(keptUntilMs);
      else if (Date.now() < blob.until) expect.fail(`${name} is missing before its time`);
      else counts.missing += Number(leases.delete(name));
    }
  }

  try {
    await Promise.all(
      Array.from({ length: 4 }, async (_, actor) => {
        const random = seededRandom(4 * seed + actor);
        // Eviction starts later on a slow machine.
        while (Date.now() < end || counts.gone + counts.missing === 0) {
          await write(random);
          const known = [...leases];
          if (known.length === 0) continue;
          await read(...random.pick(known));
          await ask(Array.from({ length: 3 }, () => random.pick(known)));
          for (const data of servers.directories) {
            // Compaction copies a segment before removing it, and a segment is at least 1 MiB.
            expect(await blobBytesIn(data)).toBeLessThan(bytesMax + mib);
          }
        }
      }),
    );
    expect(counts.read).toBeGreaterThan(0);
  } finally {
    process.stderr.write(`${JSON.stringify(counts)}\n`);
    await servers.stop();
    rmSync(work, { recursive: true });
  }
}
