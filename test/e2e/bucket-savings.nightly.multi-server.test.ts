// Compression at rest and chunk sharing on a bucket that real servers share.

import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import type { SavedSpace } from '../../src/client/services/retention-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { ObjectStore, StoredObject } from '../../src/lib/object-store/object-store.js';
import { cairnServer, type LocalProcess } from '../../tools/processes/local-process.js';
import { type Seaweed, startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { convertBothWays, sharedConversions } from '../support/content/folder-conversions.js';
import { textBytes, withInsertion } from '../support/content/text-bytes.js';
import { type EtcdCluster, etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { expectRelayed } from '../support/network/expect-relayed.js';
import { freePorts } from '../support/network/free-ports.js';
import { bundledCairn, runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const first = textBytes(seededRandom(1), 4_000_000);
const second = withInsertion(first);
const small = textBytes(seededRandom(2), 20_000);
const slowly = { interval: 500 };

const nameOf = (bytes: Uint8Array) => formatHash(digestBlob(bytes).hash);

async function ok({ url }: LocalProcess, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCairn(args, { server: url });
  expect(code, `${args.join(' ')}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

/** A server listens before it registers. */
async function untilRegistered({ url }: LocalProcess, nodeId: string): Promise<void> {
  const client = connect(url);
  const cluster = await client.cluster();
  await expect.poll(() => cluster.nodes({})).toContainEqual(expect.objectContaining({ nodeId, isOnline: true }));
  client.close();
}

const gc = async (server: LocalProcess) =>
  (JSON.parse(await ok(server, 'gc', '--json')) as { space: SavedSpace }).space;
const isPresent = async ({ url }: LocalProcess, bytes: Uint8Array) =>
  (await fetch(`${url}/blobs/${nameOf(bytes)}`, { method: 'HEAD' })).ok;

async function put({ url }: LocalProcess, ...blobs: Uint8Array[]): Promise<void> {
  for (const body of blobs) expect((await fetch(`${url}/blobs`, { method: 'POST', body })).ok).toBe(true);
}

async function expectWhole({ url }: LocalProcess, ...blobs: Buffer[]): Promise<void> {
  for (const bytes of blobs) {
    expect(Buffer.from(await (await fetch(`${url}/blobs/${nameOf(bytes)}`)).arrayBuffer())).toEqual(bytes);
  }
}

async function listAll(objects: ObjectStore): Promise<StoredObject[]> {
  const all: StoredObject[] = [];
  for await (const object of objects.list('')) all.push(object);
  return all;
}

const programs = etcdProgram && weedProgram ? { etcd: etcdProgram, weed: weedProgram } : undefined;

describeWith('servers that share a bucket', 'weed and etcd', programs, ({ etcd, weed }) => {
  let bucket: Seaweed;
  let metadata: EtcdCluster;
  beforeAll(async () => {
    [bucket, metadata] = await Promise.all([startSeaweed(weed), startEtcd(etcd, 1)]);
  });
  afterAll(() => Promise.all([bucket.stop(), metadata.stop()]));

  type Start = (name: string) => Promise<LocalProcess>;

  const flagsOf = (folder: string) => [
    ...['--store', `s3://cairn/${folder}`, '--chunking', 'fastcdc:128KiB'],
    ...['--meta', 'etcd', '--etcd', metadata.endpoints[0]!, '--etcd-prefix', `${folder}/`],
  ];

  /** Runs `work` with a deployment of its own. */
  const deploy = (folder: string, work: (start: Start, objects: ObjectStore, directory: string) => Promise<void>) =>
    withDirectory(async (directory) => {
      const flags = flagsOf(folder);
      const servers: LocalProcess[] = [];
      const objects = await bucket.open(folder);
      const start: Start = async (name) => {
        const [port] = await freePorts(1);
        const server = cairnServer(bundledCairn, name, { directory, flags, variables: bucket.variables, port: port! });
        servers.push(server);
        await server.start();
        await untilRegistered(server, name);
        return server;
      };
      try {
        await work(start, objects, directory);
      } finally {
        await Promise.all([objects.close(), ...servers.map((server) => server.kill())]);
      }
    });

  it('continue the uploads of each other', () =>
    deploy('relay', async (start) => {
      const urls = [(await start('one')).url, (await start('two')).url];
      await expectRelayed(urls, ['UploadPart', 'Upload', 'PUT']);
    }));

  it('refuse a second server with the id of a running one', () =>
    deploy('twice', async (start, _objects, directory) => {
      await ok(await start('one'), 'ls');
      const own = ['--node-id', 'one', '--data', join(directory, 'other'), '--listen', '127.0.0.1:0'];
      const { stderr } = await runCairn(['serve', ...flagsOf('twice'), ...own], { env: bucket.variables });
      expect(stderr).toContain('another --node-id');
    }));

  it('share chunks between folders and trees', () =>
    deploy('folders', async (start) =>
      expect(await convertBothWays((await start('one')).url)).toEqual(sharedConversions),
    ));

  it('read what another has converted, mark a blob whose chunk is damaged, and free the chunks of deleted blobs', () =>
    deploy('two', async (start, objects) => {
      const [one, two] = [await start('one'), await start('two')];
      const bucketBytes = async () => (await listAll(objects)).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      await put(one, first, small);
      await put(two, second);
      const space = await gc(one);
      expect(space).toMatchObject({ logicalBytes: first.length + second.length + small.length, obstacles: [] });
      expect(space.storedBytes).toBeLessThan(0.7 * first.length);
      await expectWhole(two, first, second, small);
      await expect.poll(bucketBytes, slowly).toBeLessThan(space.storedBytes + 100_000);

      // The largest object has chunks that both blobs share.
      const { name } = (await listAll(objects)).sort((a, b) => b.sizeBytes - a.sizeBytes)[0]!;
      const bytes = (await objects.get(name))!;
      bytes[20_000]! ^= 1;
      await objects.put(name, [bytes]);
      await runCairn(['scrub', '--now'], { server: two.url });
      for (const blob of [first, second]) await expect.poll(() => isPresent(one, blob), slowly).toBe(false);
      await put(two, first);
      await gc(two);
      await expect.poll(() => isPresent(one, second), slowly).toBe(true);
      await expectWhole(one, first, second);

      await ok(two, 'rm', nameOf(first), nameOf(second));
      await expect.poll(async () => (await gc(two)).storedBytes, slowly).toBeLessThan(small.length);
    }));
});
