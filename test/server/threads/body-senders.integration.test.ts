// Requests to a bucket whose bodies a worker sends, over a real channel and to a scripted server.

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { mib } from '../../../src/base/units.js';
import { RenewedKeys } from '../../../src/lib/object-store/s3/access-keys.js';
import { bucketAddress } from '../../../src/lib/object-store/s3/bucket-address.js';
import { networkOf } from '../../../src/lib/object-store/s3/network.js';
import { S3ObjectStore } from '../../../src/lib/object-store/s3/s3-object-store.js';
import { BodySenders, type BodyService, bodyService } from '../../../src/server/threads/body-senders.js';
import { Channel } from '../../../src/server/threads/channel.js';
import { useAuthority } from '../../support/network/certificates.js';
import { type Script, type SeenRequest, startScriptedServer } from '../../support/servers/scripted-server.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const authority = useAuthority();
const random = seededRandom(1);
const bytes = Buffer.from(random.bytes(2 * mib + 5));
const stored = { headers: { etag: '"1"' }, body: '<R><UploadId>u</UploadId><ETag>1</ETag></R>' };
const md5 = (data: Uint8Array) => createHash('md5').update(data).digest('base64');
const checksumsOf = ({ headers, body }: SeenRequest) => [headers['content-md5'], md5(body)];
const intact = (data: Uint8Array) => [md5(data), md5(data)];

async function open(script: Script = () => stored, way?: 'tls' | 'proxy') {
  const { cert, key } = authority.server;
  const tls = way === 'tls' ? { cert: readFileSync(cert), key: readFileSync(key) } : undefined;
  const server = await startScriptedServer(script, tls);
  const { port1, port2 } = new MessageChannel();
  const service = bodyService();
  const [sent, released] = [vi.spyOn(service, 'send'), vi.spyOn(service, 'release')];
  new Channel<{ bodies: BodyService }, object>(port1).expose('bodies', service);
  const channel = new Channel<object, { bodies: BodyService }>(port2);
  const senders = new BodySenders();
  senders.add(channel.proxy('bodies'));
  const variables = { AWS_ENDPOINT_URL: server.url, AWS_REGION: 'here' };
  const proxy = way === 'proxy' ? new URL(server.url.replace('//', '//a:b@')) : undefined;
  const store = new S3ObjectStore({
    address: bucketAddress('s3://photos', { variables, profile: {}, services: {} }),
    network: networkOf(readFileSync(authority.ca, 'utf8'), () => proxy),
    keys: new RenewedKeys(async () => ({ accessKeyId: 'id', secretAccessKey: 'secret' }), systemClock),
    clock: systemClock,
    random,
    prepareBody: senders.prepareBody,
  });
  onTestFinished(async () => {
    port1.close();
    await store.close();
    await server.close();
  });
  return { store, requests: server.requests, sent, released, channel };
}

it.each(['tls', 'proxy'] as const)('sends a body from memory with %s, and again after a failure', async (way) => {
  const { store, requests, sent, released } = await open((_, index) => (index === 0 ? 'cut' : stored), way);
  await store.put('a', [bytes.subarray(0, 7), bytes.subarray(7)]);
  expect(requests.map(checksumsOf)).toEqual([intact(bytes), intact(bytes)]);
  expect('proxy-authorization' in requests[1]!.headers).toBe(way === 'proxy');
  expect(sent).toHaveBeenCalledTimes(2);
  await vi.waitFor(() => expect(released).toHaveBeenCalledOnce());
});

it('keeps concurrent bodies apart, and leaves a small one to the main thread', async () => {
  const { store, requests, sent } = await open();
  const bodies = [bytes, bytes.subarray(1), bytes.subarray(0, 100)];
  await Promise.all(bodies.map((body, at) => store.put(`${at}`, [body])));
  expect(requests.toSorted((a, b) => a.path.localeCompare(b.path)).map(checksumsOf)).toEqual(bodies.map(intact));
  expect(sent).toHaveBeenCalledTimes(2);
});

it('lets the worker read the parts of a file', async () => {
  const { store, requests } = await open();
  const [path, large] = [join(await testDirectory(), 'large'), Buffer.alloc(17 * mib + 1, bytes)];
  await writeFile(path, large);
  await store.putLarge('a', large.length, () => expect.unreachable(), { path });
  const parts = ['1', '2'].map((number) => requests.find(({ query }) => query.get('partNumber') === number)!);
  expect(parts.map(checksumsOf)).toEqual([large.subarray(0, 16 * mib), large.subarray(16 * mib)].map(intact));
});

it('sends a file that has lost its name from the main thread', async () => {
  const { store, requests } = await open();
  async function* read() {
    yield bytes;
  }
  await store.putLarge('a', bytes.length, read, { path: join(await testDirectory(), 'gone') });
  expect(requests.map(checksumsOf)).toEqual([intact(bytes)]);
});

it('finishes the request of a worker that dies, and later ones', async () => {
  const { store, requests, channel } = await open((_, index) => (index === 0 ? 'silence' : stored));
  const putting = store.put('a', [bytes]);
  await expect.poll(() => requests.length).toBe(1);
  channel.end();
  await Promise.all([putting, store.put('b', [bytes])]);
  expect(requests.map(checksumsOf)).toEqual([bytes, bytes, bytes].map(intact));
});

it('ends the worker’s request when the caller cancels', async () => {
  const { store, requests, sent } = await open(() => 'silence');
  const canceling = new AbortController();
  const putting = store.put('a', [bytes], canceling);
  await expect.poll(() => requests.length).toBe(1);
  canceling.abort();
  await expect(putting).rejects.toMatchObject({ code: 'canceled' });
  await expect(sent.mock.results[0]!.value).rejects.toMatchObject({ name: 'AbortError' });
});
