// Three replicated servers, as real processes that the tests kill.

import { readdir, rm, stat } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import { connect } from '../../src/client/connect.js';
import { encodeSettings, settingsKey } from '../../src/cluster/settings.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { textKey } from '../../src/meta/keys.js';
import { placementKey } from '../../src/store/replicated/placement/placement.js';
import { TeamCaller } from '../support/access/teams.js';
import { sha256Of } from '../support/cluster/cluster-load.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { putNamed, rangeReader } from '../support/content/named-content.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { killWorker, mortalWorkers } from '../support/processes/mortal-workers.js';
import { TraceCollector } from '../support/servers/trace-collector.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const random = seededRandom(3);

const pathOf = (bytes: Uint8Array) => `/blobs/${hashHex(digestBlob(bytes).hash)}`;

async function put(url: string, bytes: Uint8Array): Promise<void> {
  const response = await fetch(url + pathOf(bytes), { method: 'PUT', body: bytes });
  expect([response.status, await response.text()]).toEqual([201, expect.anything()]);
}

/** Stores a new blob with a required number of replicas. Returns the status and the number of replicas written. */
async function putOn(url: string, copies: number): Promise<[number, string | null]> {
  const headers = { 'cairn-copies': `${copies}` };
  const response = await fetch(`${url}/blobs`, { method: 'POST', headers, body: random.bytes(300) });
  await response.arrayBuffer();
  return [response.status, response.headers.get('cairn-copies')];
}

async function expectAt(urls: readonly string[], blobs: readonly Uint8Array[]): Promise<void> {
  for (const url of urls) {
    for (const bytes of blobs) {
      const response = await fetch(url + pathOf(bytes));
      expect(response.status).toBe(200);
      expect(Buffer.from(await response.arrayBuffer()).equals(bytes)).toBe(true);
    }
  }
}

async function upload(url: string, name: string, bytes: Uint8Array<ArrayBuffer>, headers = {}): Promise<string> {
  const form = new FormData();
  form.set('file', new Blob([bytes]), name);
  const response = await fetch(`${url}/api/v1/files`, { method: 'POST', body: form, headers });
  expect(response.status).toBe(200);
  return ((await response.json()) as { data: { file_id: string } }).data.file_id;
}

/** The bytes that each server has on its disk. */
function storedBytes(urls: readonly string[]): Promise<number[]> {
  return Promise.all(
    urls.map(async (url) => {
      const metrics = await (await fetch(`${url}/metrics`)).text();
      return Number(/^cairn_store_bytes (\S+)$/m.exec(metrics)![1]);
    }),
  );
}

/** The state of each server as this one sees it, sorted by name. */
async function statesOf(url: string): Promise<string[]> {
  const response = await fetch(`${url}/api/v1/nodes`);
  const { data } = (await response.json()) as { data: { nodes: { status: string }[] } };
  return data.nodes.map(({ status }) => status);
}

describe('three servers', () => {
  const cluster = useCluster();

  it('reclaim the space of a deleted file, and keep the chunks that another file shares', async () => {
    const { urls } = cluster().group;
    const [shared, first, second] = [4, 3, 2].map((mib) => new Uint8Array(random.bytes(mib << 20)));
    const kept = new Uint8Array([...shared!, ...first!]);
    // A write to a quorum may reach the third server after its bytes are counted.
    const everywhere = { 'cairn-copies': '3' };
    const keptId = await upload(urls[0]!, 'kept', kept, everywhere);
    const before = await storedBytes(urls);
    const goneId = await upload(urls[1]!, 'gone', new Uint8Array([...shared!, ...second!]), everywhere);
    for (const [at, bytes] of (await storedBytes(urls)).entries()) expect(bytes).toBeGreaterThan(before[at]! + 1e6);
    const deleted = await fetch(`${urls[2]}/api/v1/files/${goneId}`, { method: 'DELETE' });
    expect(deleted.status).toBe(200);
    await expect.poll(() => storedBytes(urls), { interval: 500 }).toEqual(before);
    const client = connect([urls[0]!]);
    for await (const { blobs } of (await client.retention()).collect()) expect(blobs).toBe(0);
    client.close();
    expect(await storedBytes(urls)).toEqual(before);
    for (const url of urls) {
      const response = await fetch(`${url}/api/v1/files/${keptId}`);
      expect(Buffer.from(await response.arrayBuffer()).equals(kept)).toBe(true);
    }
  });

  it('all serve a blob written through one of them, even after one is lost', async () => {
    const { group } = cluster();
    const blobs = [random.bytes(700), random.bytes(200_000), random.bytes(3_000_000)];
    for (const [at, bytes] of blobs.entries()) await put(group.urls[at]!, bytes);
    await expectAt(group.urls, blobs);
    await group.settled();
    expect(await putOn(group.urls[0]!, 3)).toEqual([201, '3']);
    expect(await putOn(group.urls[0]!, 4)).toEqual([412, null]);
    await group.kill('master-2');
    expect(await putOn(group.urls[0]!, 3)).toEqual([503, null]);
    await expectAt(group.urls, blobs);
    const later = [random.bytes(800), random.bytes(1_500_000)];
    for (const [at, bytes] of later.entries()) await put(group.urls[at]!, bytes);
    await expectAt(group.urls, later);
    await group.start('master-2');
    await expectAt(group.urls, [...blobs, ...later]);
  });

  it('rebuild the replicas that one has lost with its disk', async () => {
    const { group, directory } = cluster();
    await group.settled();
    const blobs = [random.bytes(600), random.bytes(300_000)];
    for (const bytes of blobs) await put(group.urls[0]!, bytes);
    await group.kill('master-3');
    await rm(join(directory, 'master-3'), { recursive: true });
    const client = connect(group.urls);
    const members = await client.members();
    // The first attempt may have reached a leader that was killed.
    await expect.poll(() => members.remove('master-3').catch(errorCode)).toBe('not_found');
    client.close();
    await group.join('master-3');
    const { hash } = digestBlob(blobs[1]!);
    const copy = join(directory, 'master-3/large', hashHex(hash).slice(0, 2));
    await expect.poll(() => readdir(copy).catch(() => [])).toContainEqual(expect.stringContaining(hashHex(hash)));
  });
});

describe('three servers with workers', () => {
  let collector: TraceCollector;
  beforeAll(async () => {
    collector = await TraceCollector.start();
    return () => collector.close();
  });
  const cluster = useCluster(() => ({ flags: ['--workers', '1'], env: { ...mortalWorkers, ...collector.variables } }));

  // Workers replicate the blobs that they receive. The main thread replicates those of files.
  it('propagate a trace from one to the others', async () => {
    const { group } = cluster();
    const bytes = random.bytes(100_000);
    await put(group.urls[0]!, bytes);
    await upload(group.urls[0]!, 'traced', new Uint8Array(random.bytes(100_000)));
    const nodesOf = (name: string) => {
      const { spans } = collector;
      const call = spans.find((span) => span.name === name);
      const asked = spans.filter(({ parentSpanId }) => parentSpanId === call?.spanId).map(({ spanId }) => spanId);
      const children = spans.filter(({ parentSpanId }) => asked.includes(parentSpanId));
      return [...new Set(children.map(({ source }) => source['service.instance.id']))];
    };
    await expect.poll(() => nodesOf('PUT /blobs/{hash}')).toHaveLength(2);
    await expect.poll(() => nodesOf('POST /api/v1/files')).not.toEqual([]);
  });

  it('see the changes of names that another server has acknowledged', async () => {
    const [first, second] = cluster().group.urls;
    const writer = new TeamCaller(first!, undefined);
    onTestFinished(() => writer.close());
    const read = rangeReader(second!, 1);
    const reads = async () => [await read('/files/named'), await read('/trees/@named/a')].flat();
    let id = '';
    for (const content of ['one', 'two']) {
      id = await putNamed(writer, 'named', content);
      expect(await reads()).toEqual([content, content]);
    }
    const link = new URL((await (await writer.client.access()).createLink({ file: id }, 600)).url).pathname;
    expect(await read(link)).toEqual(['two']);
    await writer.http(`DELETE /api/v1/files/${id}`);
    await (await writer.client.namedTrees()).delete('named');
    expect([...(await reads()), ...(await read(link))]).toEqual([404, 410, 404]);
  });

  it('store, copy and delete blobs after their workers have died in the middle of a write', async () => {
    const { group, directory } = cluster();
    const { urls, names } = group;
    const bytes = random.bytes(2 << 20);
    await group.settled();
    const headers = { 'content-length': bytes.length };
    request(urls[0] + pathOf(bytes), { method: 'PUT', headers })
      .on('error', () => {})
      .write(bytes.subarray(0, -1));
    const filesIn = async (path: string) => (await readdir(path)).map((file) => join(path, file));
    const temporaryFiles = async () =>
      (await Promise.all(names.map((name) => filesIn(join(directory, name, 'temp'))))).flat();
    // The writes of the previous test may still have temporary files, but smaller ones.
    const sizes = async () => Promise.all((await temporaryFiles()).map(async (path) => (await stat(path)).size));
    await expect.poll(async () => Math.max(...(await sizes()))).toBeGreaterThan(500_000);
    await Promise.all(urls.map((url) => killWorker(url)));
    await expect.poll(() => names.every((name) => group.log(name).includes('a worker has died'))).toBe(true);
    await expect.poll(temporaryFiles).toEqual([]);
    const status = (method: string, url: string) =>
      fetch(url + pathOf(bytes), { method, ...(method === 'PUT' && { body: bytes }) }).then(({ ok }) => ok);
    // The servers have to connect to each other again.
    await expect.poll(() => status('PUT', urls[1]!), { interval: 250 }).toBe(true);
    await expectAt(urls, [bytes]);
    await expect.poll(() => status('DELETE', urls[2]!), { interval: 250 }).toBe(true);
    await expect.poll(() => Promise.all(urls.map((url) => status('HEAD', url)))).toEqual([false, false, false]);
  });
});

describe('servers that begin to replicate', () => {
  it('replicate an upload that one of them accepted before replication began', async () => {
    await withDirectory(async (directory) => {
      const group = await RaftProcesses.start(directory, 3, { flags: ['--workers', '1', '--gateway', 'all'] });
      const client = connect(group.urls);
      try {
        const kv = await client.metadata();
        // Recreates the state of a group that release 0.1.0 bootstrapped.
        const success = [settingsKey, placementKey].map(
          (key) => ({ kind: 'delete', range: { start: textKey(key) } }) as const,
        );
        await kv.txn({ success });
        await Promise.all(group.names.map((name) => group.kill(name, 'SIGTERM')));
        await Promise.all(group.names.map((name) => group.start(name)));
        const bytes = random.bytes(3_000_000);
        let resume = () => {};
        const arePlaced = new Promise<void>((resolve) => {
          resume = resolve;
        });
        async function* slowly(bytes: Uint8Array) {
          yield bytes.subarray(0, 1_000_000);
          await arePlaced;
          yield bytes.subarray(1_000_000);
        }
        const send = (path: string, content: Uint8Array) =>
          fetch(group.urlOf('master-1')! + path, {
            method: 'PUT',
            body: ReadableStream.from(slowly(content)),
            duplex: 'half',
          });
        const output = bytes.subarray(1);
        const aliasPath = `/cas/${sha256Of(output)}`;
        const [uploading, aliasing] = [send(pathOf(bytes), bytes), send(aliasPath, output)];
        const value = encodeSettings({ replicas: 3 });
        await kv.txn({ success: [{ kind: 'put', key: textKey(settingsKey), value }] });
        await group.settled();
        // The others do not wait for the node while it drains its in-flight requests.
        const stopped = group.kill('master-1', 'SIGTERM');
        await expect.poll(() => statesOf(group.urls[0]!)).toEqual(['offline', 'online', 'online']);
        resume();
        expect((await uploading).status).toBe(201);
        expect((await aliasing).ok).toBe(true);
        await stopped;
        for (const url of group.urls) expect((await fetch(url + aliasPath, { method: 'HEAD' })).status).toBe(200);
        await expectAt(group.urls, [bytes]);
      } finally {
        client.close();
        await group.stop();
      }
    });
  });

  it('replicate what the first stored before the others joined', async () => {
    await withDirectory(async (directory) => {
      const blobs = [random.bytes(900), random.bytes(250_000)];
      const alone = await startCairnServer(['--data', join(directory, 'master-1')]);
      for (const bytes of blobs) await put(alone.url, bytes);
      await alone.stop();
      const group = await RaftProcesses.start(directory, 1);
      try {
        await expectAt(group.urls, blobs);
        for (const name of ['second', 'third']) await group.join(name);
        await group.settled();
        await group.kill('master-1');
        await expectAt(group.urls, blobs);
      } finally {
        await group.stop();
      }
    });
  });
});
