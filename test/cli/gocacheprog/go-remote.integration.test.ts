import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { commandLimits } from '../../../src/base/limits/command.js';
import { systemRandom as random } from '../../../src/base/random.js';
import { GoDirectory } from '../../../src/cli/gocacheprog/go-directory.js';
import { GoRemote, goRefusalsCountMax, goStallsCountMax } from '../../../src/cli/gocacheprog/go-remote.js';
import { type ConnectOptions, connect } from '../../../src/client/client.js';
import { startSlowProxy } from '../../support/network/slow-proxy.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { freshDirectory, sha256, startServer } from './go-command.js';

const [slow, quick] = ['a'.repeat(64), 'b'.repeat(64)];

const inlineEntry = (output: Buffer) => Buffer.concat([sha256(output), Buffer.alloc(8), output]);

function open(url: string, namespace = 'go', options: ConnectOptions = {}) {
  const warnings: string[] = [];
  const directory = new GoDirectory(freshDirectory(), { clock: systemClock, random });
  const remote = new GoRemote({
    connection: { url, urls: [url], options },
    namespace,
    takesUploads: true,
    directory,
    clock: systemClock,
    random,
    warn: (message) => warnings.push(message),
  });
  onTestFinished(() => remote.close());
  async function upload(actionId: string, output: Buffer, createdAt = 0) {
    const entry = { outputId: sha256(output).toString('hex'), createdAt };
    remote.upload(actionId, await directory.put(actionId, entry, Readable.from([output])));
    await remote.drain();
  }
  return { remote, warnings, upload };
}

async function openFake(listener: RequestListener) {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return open(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

const start = (stall: (response: ServerResponse) => void) =>
  openFake(({ url }, response) =>
    url!.includes(slow) ? stall(response) : response.end(inlineEntry(Buffer.from('output'))),
  );

it.each(['auto', 'never'] as const)('applies the compression %s to both directions', async (compression) => {
  const proxy = await startSlowProxy(await startServer(), Number.POSITIVE_INFINITY);
  onTestFinished(() => proxy.close());
  const { remote, upload } = open(proxy.url, 'go', { compression });
  const size = 600_000;
  await upload(quick, Buffer.alloc(size, 'compiled code'));
  expect(await remote.download(quick)).toMatchObject({ size });
  for (const bytes of [proxy.sentBytes, proxy.receivedBytes]) expect(bytes < size / 10).toBe(compression === 'auto');
});

it('skips every output that is too large, with one warning', async () => {
  const url = await startServer({ cache: { bytesMax: 2 ** 26, keepSeconds: 600, blobBytesMax: 100_000 } });
  const { remote, warnings, upload } = open(url);
  for (let count = 0; count <= goRefusalsCountMax; count++) await upload(slow, randomBytes(200_000));
  await upload(quick, Buffer.from('small'));
  expect(await remote.download(quick)).toMatchObject({ size: 5 });
  expect(warnings).toEqual([expect.stringContaining('--max-blob-size')]);
});

it('stops uploading only after several refusals in a row', async () => {
  const statuses = [507, 507, 200, 507, 507, 507, 200];
  const { upload, warnings } = await openFake((request, response) => {
    request.resume().on('end', () => response.writeHead(statuses.shift()!).end());
  });
  for (let count = 0; count < 7; count++) await upload(quick, Buffer.from('small'));
  expect([statuses, warnings.length]).toEqual([[200], 1]);
});

it('stores equal outputs once, and takes an entry without its output for a miss', async () => {
  const url = await startServer();
  const [first, second, output] = [open(url, 'first'), open(url, 'second'), randomBytes(100_000)];
  await first.upload(quick, output, 1);
  await second.upload(quick, output, 2);
  const client = connect(url);
  onTestFinished(() => client.close());
  let storedBytes = 0;
  for await (const { size } of client.list()) storedBytes += size;
  expect(storedBytes).toBe(output.length + 2 * 40);
  await fetch(`${url}/cache/first/${sha256(output).toString('hex')}-o`, { method: 'DELETE' });
  expect([await first.remote.download(quick), first.warnings]).toEqual([undefined, []]);
  expect(await second.remote.download(quick)).toMatchObject({ size: output.length, createdAt: 2 });
});

it('needs one request for a miss', async () => {
  const methods: unknown[] = [];
  const { remote } = await openFake(({ method }, response) => {
    methods.push(method);
    response.writeHead(404).end();
  });
  expect([await remote.download(quick), methods]).toEqual([undefined, ['GET']]);
});

it('continues to upload after a write-once namespace has refused a key', async () => {
  const suffixes: string[] = [];
  const { upload, warnings } = await openFake((request, response) => {
    suffixes.push(request.url!.slice(-2));
    request.resume().on('end', () => response.writeHead(409).end('{"code":"already_exists","message":"exists"}'));
  });
  await upload(quick, randomBytes(100_000));
  expect([suffixes, warnings]).toEqual([['-o', '-a'], []]);
});

const stalls = [
  { name: 'never responds', stall: () => {} },
  { name: 'stops in mid-response', stall: (response: ServerResponse) => void response.write('a') },
];

it.each(stalls)('takes a slow entry for one miss, if the server $name', async ({ stall }) => {
  const { remote, warnings } = await start(stall);
  const { goDownloadMillisecondsMax } = commandLimits;
  for (let round = 0; round < goStallsCountMax; round++) {
    lowerLimits(commandLimits, { goDownloadMillisecondsMax: 50 });
    const entries = await Promise.all(Array.from({ length: goStallsCountMax }, () => remote.download(slow)));
    expect(entries.filter(Boolean)).toEqual([]);
    lowerLimits(commandLimits, { goDownloadMillisecondsMax });
    expect(await remote.download(quick)).toMatchObject({ size: 6 });
  }
  expect(warnings).toEqual([]);
});

it.each(stalls)('gives up after several silences in a row, if the server $name', async ({ stall }) => {
  lowerLimits(commandLimits, { goDownloadSilenceMilliseconds: 100 });
  const { remote, warnings } = await start(stall);
  for (let count = 0; count < goStallsCountMax; count++) {
    expect([[...warnings], await remote.download(slow)]).toEqual([[], undefined]);
  }
  expect([await remote.download(quick), warnings]).toEqual([
    undefined,
    [expect.stringContaining('continuing without')],
  ]);
});
