// The gate in real servers, beside mocks of other releases.

import { describe, expect, it } from 'vitest';
import { encodeNodeRow, type NodeRow, nodesPrefix } from '../../../src/cluster/node-rows.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { textKey } from '../../../src/meta/keys.js';
import { ReleaseGate, type ReleaseGateDeps, releaseCapabilities } from '../../../src/server/backend/release-gate.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { version } from '../../../src/server/version.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { freePorts } from '../../support/network/free-ports.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { startMockRelease } from '../../support/releases/mock-release.js';
import { startTestServer, startTier, type TestServer, testDirectory } from '../../support/servers/tiers.js';

const constants = releaseCapabilities.filter((name) => !name.startsWith('release='));

/** A Raft group of one server, which a test can start again. */
async function deployment(isOnBucket: boolean) {
  const [data, [port], objects] = [await testDirectory(), await freePorts(1), new Map<string, Uint8Array>()];
  const raft = { ...serverConfig().raft, listen: { host: '127.0.0.1', port: port! } };
  const start = () => {
    const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
    return startTestServer({ data, meta: 'raft', raft, workers: 0, ...(isOnBucket && { bucket }) });
  };
  return { start, objects };
}

const rowOf = (url: string, capabilities: readonly string[], isOnline = true): NodeRow => ({
  nodeId: 'old',
  url,
  roles: ['master'],
  zone: '',
  capabilities,
  capacityBytes: 0,
  isOnline,
  since: 1,
  isDraining: false,
});

async function register(server: TestServer, row: NodeRow): Promise<void> {
  const kv = await server.client().metadata();
  await kv.txn({ success: [{ kind: 'put', key: textKey(nodesPrefix + row.nodeId), value: encodeNodeRow(row) }] });
}

describe.each([false, true])('on a bucket: %s', (isOnBucket) => {
  it.each([true, false])('refuses to start beside a running node of 0.10.0; listed as online: %s', async (isOnline) => {
    const { start, objects } = await deployment(isOnBucket);
    const first = await start();
    await register(first, rowOf(await startMockRelease('0.10.0', !isOnBucket), constants, isOnline));
    await first.server.close();
    const before = new Map(objects);
    await expect(start()).rejects.toMatchObject({
      code: 'failed_precondition',
      message: expect.stringMatching(`node old .* 0.10.0.* 0.11.0 .*stop all servers.* ${version}`),
    });
    expect(objects).toEqual(before);
  });

  it.each(['0.11.0', 'stopped'])('starts beside a node that is %s', async (state) => {
    const { start } = await deployment(isOnBucket);
    const first = await start();
    const url = state === 'stopped' ? silentUrl : await startMockRelease(state, !isOnBucket);
    await register(first, rowOf(url, constants));
    await first.server.close();
    expect(await (await start()).get('/api/v1/health')).not.toContain('old_release');
  });
});

it.each([
  { name: 'names an old release', release: '0.10.0', capabilities: constants },
  { name: 'is silent, and lacks a capability', release: undefined, capabilities: ['sweeps-parts'] },
])('reports a node that starts later and $name, and collects nothing meanwhile', async ({ release, capabilities }) => {
  const server = await (await deployment(true)).start();
  const url = release === undefined ? silentUrl : await startMockRelease(release);
  await register(server, rowOf(url, capabilities));
  await expect.poll(() => server.get('/api/v1/health')).toContain('old_release');
  const client = server.client();
  await server.put('/files/a', 'garbage');
  await runCairn(['file', 'rm', 'a'], { server: server.url });
  await runCairn(['file', 'rm', '--deleted', '-r', '/', '--yes'], { server: server.url });
  const collect = async () => {
    await runCairn(['gc'], { server: server.url });
    return (await client.stat([digestBlob(Buffer.from('garbage')).hash]))[0];
  };
  expect(await collect()).toBeDefined();
  await register(server, rowOf(url, capabilities, false));
  await expect.poll(collect).toBeUndefined();
});

it('knows whether all nodes are upgraded', async () => {
  const areAllUpgraded = (rows: NodeRow[], { members = ['old'], isCurrent = true, meta = 'raft' } = {}) => {
    const nodes = { list: () => rows, find: (name: string) => rows.find(({ nodeId }) => nodeId === name) };
    const deps = {
      config: { meta, nodeId: 'self' },
      nodeView: { rows: { isCurrent }, nodes },
      members: { list: async () => members.map((name) => ({ name })) },
    };
    return new ReleaseGate(deps as unknown as ReleaseGateDeps).areAllUpgraded();
  };
  const [upgraded, stopped] = [rowOf('', releaseCapabilities), rowOf('', constants, false)];
  expect(await areAllUpgraded([upgraded])).toBe(true);
  expect(await areAllUpgraded([stopped])).toBe(false);
  expect(await areAllUpgraded([upgraded], { members: ['old', 'unregistered'] })).toBe(false);
  expect(await areAllUpgraded([upgraded], { isCurrent: false })).toBe(false);
  expect(await areAllUpgraded([stopped], { meta: 'level' })).toBe(true);
});

it('a tier refuses an upstream of 0.10.0', async () => {
  await expect(startTier({ urls: [await startMockRelease('0.10.0')] })).rejects.toMatchObject({
    code: 'failed_precondition',
    message: expect.stringMatching(`0.10.0, and ${version} .* 0.11.0 .*upgrade the upstream first`),
  });
});
