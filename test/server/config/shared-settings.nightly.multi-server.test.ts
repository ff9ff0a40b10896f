// Real servers verify the table of differing flags. They run in this process, with Raft as their metadata.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { configOf } from '../../../src/cli/serve/server-flags.js';
import { connect } from '../../../src/client/connect.js';
import { type RunningServer, startServer } from '../../../src/server/server.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { freePorts } from '../../support/network/free-ports.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import {
  type Deployment,
  deployments,
  flagOf,
  linesWith,
  serveCommand,
} from '../../support/servers/differing-flags.js';
import { seededRandom } from '../../support/simulation/random.js';

const directory = suiteDirectory('settings');
const random = seededRandom(1);
let serversCount = 0;

const urlOf = ({ listeners }: RunningServer) => listeners[0]!.url;

async function conditionsAt(server: RunningServer) {
  const client = connect(urlOf(server));
  try {
    return (await (await client.cluster()).info()).health!.conditions;
  } finally {
    client.close();
  }
}

/** Returns the blob's path. */
async function storeBlob(server: RunningServer, body = random.bytes(1000)): Promise<string> {
  const response = await fetch(`${urlOf(server)}/blobs`, { method: 'POST', body });
  await response.arrayBuffer();
  expect(response.status).toBe(201);
  return new URL(response.headers.get('location')!, response.url).pathname;
}

const isPresent = async (server: RunningServer, path: string) =>
  (await fetch(urlOf(server) + path, { method: 'HEAD' })).ok;

async function expectShared(...servers: RunningServer[]): Promise<void> {
  for (const writer of servers) {
    const [path, body] = [`/files/${random.bytes(4).join('')}`, random.bytes(200_000)];
    expect((await fetch(urlOf(writer) + path, { method: 'PUT', body })).ok).toBe(true);
    for (const reader of servers) {
      expect(Buffer.from(await (await fetch(urlOf(reader) + path)).arrayBuffer()).equals(body)).toBe(true);
    }
  }
}

/** A deployment whose first server is the only voter, so that the others may come and go. */
async function deploy(common: string) {
  const objects = new Map<string, Uint8Array>();
  const bucketAt = (url: string) => (url.endsWith('/first') ? objects : new Map(url.endsWith('/copy') ? objects : []));
  const start = async (line: string) => {
    const [port, peerPort] = await freePorts(2);
    const name = `n${++serversCount}`;
    const own = `--node-id ${name} --data DIRECTORY/${name} --listen 127.0.0.1:PORT --peer-listen 127.0.0.1:${peerPort}`;
    const words = `--meta raft --workers 0 --log-level silent --drain-seconds 0 ${own} ${common} ${line}`.split(/ +/);
    const args = words.filter(Boolean).map((word) => word.replace('PORT', `${port}`).replace('DIRECTORY', directory));
    const config = configOf(serveCommand().parse(args, { from: 'user' }));
    const bucket = config.bucket && { ...config.bucket, objects: new MemoryObjectStore(bucketAt(config.bucket.url)) };
    const server = await startServer({ ...config, bucket, maintenanceIntervalMilliseconds: 500 });
    return { ...server, name, peerPort };
  };
  return {
    start,
    joinOf: ({ peerPort }: { peerPort: number | undefined }) => `--role data --join 127.0.0.1:${peerPort}`,
  };
}

const running: RunningServer[] = [];
const closedLater = <T extends RunningServer>(server: T) => {
  running.unshift(server);
  return server;
};
beforeAll(() => writeFileSync(join(directory, 'empty.toml'), ''));
afterEach(async () => {
  for (const server of running.splice(0)) await server.close();
});

describe.each(Object.keys(deployments) as Deployment[])('%s', (deployment) => {
  it('has the outcome of each row', async () => {
    const { start, joinOf } = await deploy(deployments[deployment]);
    const first = closedLater(await start(''));
    const startBeside = (line: string) => start(`${line.startsWith('--meta') ? '' : joinOf(first)} ${line}`);
    const differences = async () =>
      (await conditionsAt(first)).filter(({ code }) => code === 'settings_differ').map(({ message }) => message);

    const harmlessOne = closedLater(await startBeside(linesWith(deployment, 'harmless').join(' ')));
    const problems = async () => (await conditionsAt(harmlessOne)).filter(({ code }) => code !== 'too_few_replicas');
    await expect.poll(problems, { interval: 200 }).toEqual([]);
    await expectShared(first, harmlessOne);
    expect(await differences()).toEqual([]);

    const named = linesWith(deployment, 'named');
    closedLater(await startBeside(named.join(' ')));
    const flags = named.map(flagOf);
    await expect
      .poll(async () => new Set((await differences()).map((message) => /--\S+/.exec(message)![0])))
      .toEqual(new Set(flags));

    for (const line of linesWith(deployment, 'separate')) {
      const other = closedLater(await startBeside(line));
      expect(await isPresent(first, await storeBlob(other))).toBe(false);
    }
    for (const line of linesWith(deployment, 'refused')) {
      await expect(startBeside(line).then(closedLater), line).rejects.toMatchObject({ code: 'failed_precondition' });
    }
  });
});

it('evicts nothing from a bucket while its server without a size limit is stopped, until an operator allows it', async () => {
  const { start, joinOf } = await deploy(deployments.bucket);
  const cache = closedLater(await start('--max-size 1MiB --when-full evict --keep 1s'));
  const store = await start(joinOf(cache));
  const paths: string[] = [];
  for (let i = 0; i < 8; i++) paths.push(await storeBlob(store, random.bytes(300_000)));
  await store.close();

  const paused = {
    code: 'eviction_paused',
    advice: expect.stringContaining(`meta del cluster/unlimited/${store.name}`),
  };
  await expect.poll(() => conditionsAt(cache), { interval: 200 }).toContainEqual(expect.objectContaining(paused));
  const client = connect(urlOf(cache));
  try {
    const countBlobs = async () =>
      (await Promise.all(paths.map((path) => isPresent(cache, path)))).filter(Boolean).length;
    // An upload wakes the evictor.
    await storeBlob(cache);
    await new Promise((resolve) => setTimeout(resolve, 2000));
    expect(await countBlobs()).toBe(paths.length);
    const range = { start: Buffer.from(`cluster/unlimited/${store.name}`) };
    await (await client.metadata()).txn({ success: [{ kind: 'delete', range }] });
    await expect.poll(countBlobs, { interval: 1500 }).toBeLessThan(paths.length);
  } finally {
    client.close();
  }
});
