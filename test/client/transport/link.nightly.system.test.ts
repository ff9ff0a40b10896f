// The compression of transfers by both clients, judged by the bytes that they move.

import { performance } from 'node:perf_hooks';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type CairnClient, type ConnectOptions, connect, digestBlob, FileClient } from '../../../src/client/client.js';
import { cairnServer } from '../../../tools/processes/local-process.js';
import { compressibleBytes } from '../../support/content/zstd-frames.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { freePorts } from '../../support/network/free-ports.js';
import { startSlowProxy } from '../../support/network/slow-proxy.js';
import { bundledCairn, runCairn } from '../../support/processes/cairn-process.js';
import { FileServer } from '../../support/servers/file-server.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const mib = 2 ** 20;
let server: FileServer;
const opened: { close(): unknown }[] = [];
beforeAll(async () => {
  server = await FileServer.start();
});
afterEach(async () => {
  for (const each of opened.splice(0).reverse()) await each.close();
});
afterAll(() => server.close());

function closedLater<T extends { close(): unknown }>(resource: T): T {
  opened.push(resource);
  return resource;
}

const blobClient = (url: string, options: ConnectOptions = {}) => closedLater(connect(url, options));
const fileClient = (url: string, options: ConnectOptions = {}) =>
  closedLater(new FileClient({ addresses: [url], ...options }));
const slowUrl = async () => (await slowProxy()).url;

/**
 * A client measures its link in the time that its thread is idle, which depends on the machine. Here all time counts
 * while a link is throttled, and none otherwise.
 */
let isThrottled = false;
beforeEach(() => {
  let [idle, last] = [0, performance.now()];
  const original = Object.getOwnPropertyDescriptor(performance.nodeTiming, 'idleTime')!;
  isThrottled = false;
  Object.defineProperty(performance.nodeTiming, 'idleTime', {
    get() {
      const now = performance.now();
      if (isThrottled) idle += now - last;
      last = now;
      return idle;
    },
  });
  return () => void Object.defineProperty(performance.nodeTiming, 'idleTime', original);
});

async function slowProxy() {
  isThrottled = true;
  return closedLater(await startSlowProxy(server.url, 8_000_000));
}

let seed = 0;
const newText = (length: number) => compressibleBytes(length, ++seed);

function smallBlobs(content: Buffer) {
  return Array.from({ length: content.length / 32_768 }, (_, index) => {
    const bytes = content.subarray(index * 32_768, (index + 1) * 32_768);
    return { digest: digestBlob(bytes), bytes };
  });
}

/** Ways to upload content and download it again. Each direction uses a new client. */
const transfers = [
  {
    name: 'a large blob',
    size: 6 * mib,
    up: (client: CairnClient, content: Buffer) => client.put(content),
    down: (client: CairnClient, content: Buffer) => client.bytes(digestBlob(content)),
  },
  {
    name: 'a verified range',
    size: 6 * mib,
    up: (client: CairnClient, content: Buffer) => client.put(content),
    down: async (client: CairnClient, content: Buffer) =>
      Buffer.concat([content.subarray(0, 7), await client.bytes(digestBlob(content), { start: 7, verify: true })]),
  },
  {
    name: 'batches of small blobs',
    size: 4 * mib,
    up: (client: CairnClient, content: Buffer) => client.putSmall(smallBlobs(content)),
    down: async (client: CairnClient, content: Buffer) =>
      Buffer.concat((await client.readBatch(smallBlobs(content).map(({ digest }) => digest))) as Uint8Array[]),
  },
];

/** Returns whether each direction moved clearly fewer bytes than the content has. */
async function savings({ size, up, down }: (typeof transfers)[number], url: string, options?: ConnectOptions) {
  const content = newText(size);
  const [sender, receiver] = [blobClient(url, options), blobClient(url, options)];
  await sender.missing([digestBlob(content)]);
  await up(sender, content);
  expect(content.equals(await down(receiver, content))).toBe(true);
  return [sender.traffic().sentBytes < 0.8 * size, receiver.traffic().receivedBytes < 0.8 * size];
}

describe.each(transfers)('$name', (transfer) => {
  it('is compressed on a slow link', async () => {
    expect(await savings(transfer, await slowUrl())).toEqual([true, true]);
  });

  it('is not compressed on a fast link, unless the option asks for it', async () => {
    expect(await savings(transfer, server.url)).toEqual([false, false]);
    expect(await savings(transfer, server.url, { compression: 'always' })).toEqual([true, true]);
  });
});

it('is not compressed on a slow link if the option forbids it', async () => {
  const transfer = { ...transfers[2]!, size: 2 * mib };
  expect(await savings(transfer, await slowUrl(), { compression: 'never' })).toEqual([false, false]);
});

it('compresses in the general handler too', async () => {
  const general = closedLater(await FileServer.start({ fastPath: false }));
  for (const transfer of transfers) {
    expect(await savings({ ...transfer, size: mib }, general.url, { compression: 'always' })).toEqual([true, true]);
  }
});

it('counts the bytes that the server receives, and adds none to content that does not shrink', async () => {
  const proxy = closedLater(await startCuttingProxy(server.url));
  const client = blobClient(proxy.url, { compression: 'always' });
  await client.put(seededRandom(1).bytes(mib));
  expect(client.traffic().sentBytes - mib).toBeLessThan(200);
  await client.put(newText(mib));
  expect(Math.abs(proxy.bytesToServer - client.traffic().sentBytes)).toBeLessThan(10_000);
});

describe('a file', () => {
  it('is compressed on a slow link, but not on a fast one', async () => {
    // The client subtracts the time that the server reports as its own work, so the server needs a thread of its own.
    const [port] = await freePorts(1);
    const remote = cairnServer(bundledCairn, 'remote', {
      port: port!,
      directory: await testDirectory(),
      flags: ['--durability', 'memory'],
    });
    closedLater({ close: remote.kill });
    await remote.start();
    for (const [url, saves] of [
      [closedLater(await startSlowProxy(remote.url, 4_000_000)).url, true],
      [server.url, false],
    ] as const) {
      isThrottled = saves;
      const content = newText(8 * mib);
      const [sender, receiver] = [fileClient(url), fileClient(url)];
      const { file_id } = await sender.upload(`file ${seed}`, content);
      expect(content.equals(await receiver.download(file_id))).toBe(true);
      const moved = [sender.traffic().sentBytes, receiver.traffic().receivedBytes];
      expect(moved.map((bytes) => bytes < 0.8 * content.length)).toEqual([saves, saves]);
    }
  });

  it('resumes a compressed download that is interrupted', async () => {
    const content = newText(2 * mib);
    const proxy = closedLater(await startCuttingProxy(server.url));
    const files = fileClient(proxy.url, { compression: 'always' });
    const info = await files.info((await files.upload('interrupted', content)).file_id);
    proxy.cutAfterBytes = 400_000;
    proxy.cutAll();
    const pieces: Uint8Array[] = [];
    for await (const piece of files.downloadAll(info)) pieces.push(piece);
    expect(content.equals(Buffer.concat(pieces))).toBe(true);
  });
});

describe('a download on a link that becomes fast', () => {
  it.each(['blob', 'file'])('stops compressing a %s', async (kind) => {
    const content = newText(40 * mib);
    const proxy = await slowProxy();
    const [blobs, files] = [blobClient(proxy.url), fileClient(proxy.url)];
    const pieces =
      kind === 'blob'
        ? blobs.get((await blobClient(server.url, { compression: 'never' }).put(content)).digest)
        : files.downloadAll(
            await files.info((await fileClient(server.url, { compression: 'never' }).upload('long', content)).file_id),
          );
    let at = 0;
    for await (const piece of pieces) {
      if (!content.subarray(at, at + piece.length).equals(piece)) expect.fail(`wrong bytes at ${at}`);
      at += piece.length;
      if (at <= 4 * mib) continue;
      proxy.bytesPerSecond = Number.POSITIVE_INFINITY;
      isThrottled = false;
    }
    const share = (kind === 'blob' ? blobs : files).traffic().receivedBytes / content.length;
    expect([at, share > 0.5, share < 1]).toEqual([content.length, true, true]);
  });
});

describe('the option', () => {
  it('is checked by the library', () => {
    const invalid = expect.objectContaining({ code: 'invalid_argument' });
    expect(() => connect(server.url, { compression: 'zstd' as 'auto' })).toThrow(invalid);
  });

  it('comes from the flag, or else from the environment', async () => {
    const proxy = closedLater(await startCuttingProxy(server.url));
    const put = async (variable: string, ...flags: string[]) => {
      const before = proxy.bytesToServer;
      const options = { input: newText(50_000).toString(), env: { CAIRN_COMPRESSION: variable } };
      const { code } = await runCairn(['put', '-', '--server', proxy.url, ...flags], options);
      return code === 0 ? proxy.bytesToServer - before < 40_000 : code;
    };
    expect([await put('always'), await put('always', '--compression', 'never'), await put('')]).toEqual([
      true,
      false,
      false,
    ]);
    expect(await put('sometimes')).toBe(2);
  });
});
