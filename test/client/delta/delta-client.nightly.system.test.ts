import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, request as httpRequest } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/client/client.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import {
  clientsOf,
  few,
  first,
  firstDigest,
  second,
  secondDigest,
  transferEdits,
} from '../../support/content/delta-edits.js';
import { randomEdit, spliced } from '../../support/content/edits.js';
import { serve, WatchedStore } from '../../support/servers/served.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

let directory: string;
let local: string;

beforeEach(async ({ onTestFinished }) => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-delta-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  local = join(directory, 'local');
  await writeFile(local, first);
});

/** Adds up the bytes that are reported as reused. */
function reuseCounter() {
  const counter = {
    bytes: 0,
    onReused(bytes: number) {
      counter.bytes += bytes;
    },
  };
  return counter;
}

async function start(...settings: Parameters<typeof serve>): Promise<string> {
  const { server, url } = await serve(...settings);
  onTestFinished(() => server.close());
  return url;
}

/** A proxy that speaks only HTTP/1.1, and responds with 404 to the paths that `hides` matches. */
async function startHttp1Proxy(url: string, hides?: RegExp): Promise<string> {
  const proxy = createServer((request, response) => {
    if (hides?.test(request.url!)) return void request.resume().on('end', () => response.writeHead(404).end());
    const onward = httpRequest(url + request.url, { method: request.method!, headers: request.headers }, (upstream) =>
      upstream.pipe(response.writeHead(upstream.statusCode!, upstream.headers)),
    );
    onward.on('error', () => response.destroy());
    response.on('close', () => onward.destroy());
    request.pipe(onward);
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void proxy.close().closeAllConnections());
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

describe('moves only the changes', () => {
  const data = () => join(directory, 'data');
  const bucket = () => ({ url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(new Map()) });

  it.each([
    { name: 'on a disk, with a worker', open: () => start(undefined, { data: data(), workers: 1 }) },
    { name: 'on a bucket', open: () => start(undefined, { data: data(), bucket: bucket() }) },
    { name: 'through an HTTP/1.1 proxy', open: async () => startHttp1Proxy(await start(new WatchedStore())) },
  ])('$name', async ({ open }) => {
    const { edits, promotion } = await transferEdits(await open());
    expect(Math.max(...edits, promotion)).toBeLessThan(few);
  });
});

itRandom('transfers any edit intact', roundsFor({ usual: 3, all: 6 }), async (random) => {
  const { client, files } = await clientsOf(await start(new WatchedStore()));
  let content: Buffer = Buffer.from(random.bytes(random.between(70_000, 2_500_000)));
  await client.put(content);
  const { file_id: id } = await files.upload('a', content);
  for (let round = 0; round < 3; round++) {
    const like = digestBlob(content);
    await writeFile(local, content);
    for (let edits = random.between(1, 8); edits > 0; edits--) content = randomEdit(random, content);
    const { digest } = await client.put(content, { like });
    await files.upload('a', content);
    expect(await buffer(client.get(digest, { like: local }))).toEqual(content);
    expect(await buffer(files.downloadAll(await files.info(id), { like: local }))).toEqual(content);
  }
});

describe('transfers everything', () => {
  it('if deltas are switched off, but still promotes', async () => {
    const { edits, promotion } = await transferEdits(await start(new WatchedStore()), { delta: false });
    expect(Math.min(...edits)).toBeGreaterThan(first.length);
    expect(promotion).toBeLessThan(few);
  });

  it('if the server lacks the service', async () => {
    const { edits, promotion } = await transferEdits(await startHttp1Proxy(await start(new WatchedStore()), /Delta/));
    expect(Math.min(...edits, promotion)).toBeGreaterThan(first.length);
  });

  it('if the address serves no RPCs', async () => {
    const listen = [{ protocol: 'http' as const, host: '127.0.0.1', port: 0 }];
    const { files } = await clientsOf(await start(new WatchedStore(), { listen }));
    await files.upload('a', first);
    const { file_id: id, version } = await files.upload('a', second);
    expect(version).toBe(2);
    expect(await buffer(files.downloadAll(await files.info(id), { like: local }))).toEqual(second);
  });

  it('if the base shares nothing, at the small cost of its list', async () => {
    const { client, traffic } = await clientsOf(await start(new WatchedStore()));
    const other = seededRandom(2).bytes(first.length);
    await client.put(first);
    expect(await traffic(() => client.put(other, { like: firstDigest }))).toBeLessThan(1.01 * other.length);
    expect(await traffic(() => client.bytes(digestBlob(other), { like: local }))).toBeLessThan(1.01 * other.length);
  });

  it.each([
    { name: 'is gone', when: 'before', trouble: 'delete' },
    { name: 'is deleted after it was listed', when: 'after', trouble: 'delete' },
    { name: 'is damaged', when: 'before', trouble: 'damage' },
    { name: 'is damaged after it was listed', when: 'after', trouble: 'damage' },
  ])('if the base $name', async ({ when, trouble }) => {
    const store = new WatchedStore();
    const { client } = await clientsOf(await start(store));
    await client.put(first);
    const strike = async () => {
      if (trouble === 'delete') await store.delete([firstDigest.hash]);
      else store.beforeRead = () => Promise.reject(new CairnError('corrupt', 'damaged'));
    };
    if (when === 'before') await strike();
    let opened = 0;
    const open = async () => {
      // The second pass starts when the plan is complete.
      if (++opened === 2) await strike();
      return second;
    };
    const reused = reuseCounter();
    const { onReused } = reused;
    const summary = await client.putMany([{ digest: secondDigest, open, like: () => firstDigest }], { onReused });
    expect({ ...summary, reusedBytes: reused.bytes }).toMatchObject({
      uploadedCount: 1,
      failedCount: 0,
      reusedBytes: 0,
    });
    expect(await store.stat([secondDigest.hash])).toEqual([{ size: second.length }]);
  });

  it.each(['missing', '.'])('if the local base is %s', async (name) => {
    const { client } = await clientsOf(await start(new WatchedStore()));
    await client.put(second);
    expect(await buffer(client.get(secondDigest, { like: join(directory, name) }))).toEqual(second);
  });

  it('from where the local base has changed', async () => {
    const { client, files } = await clientsOf(await start(new WatchedStore()));
    await client.put(second);
    const info = await files.info((await files.upload('a', second)).file_id);
    for (const isBlob of [true, false]) {
      await writeFile(local, first);
      const reused = reuseCounter();
      const options = { like: local, onReused: reused.onReused };
      const pieces: Uint8Array[] = [];
      for await (const piece of isBlob ? client.get(secondDigest, options) : files.downloadAll(info, options)) {
        if (pieces.push(piece) === 1) await writeFile(local, spliced(first, 2_900_000, 'x', 1));
      }
      expect(Buffer.concat(pieces)).toEqual(second);
      expect(reused.bytes).toBeGreaterThan(900_000);
      expect(reused.bytes).toBeLessThan(2_900_000);
    }
  });
});

describe('a delta download', () => {
  const half = Buffer.concat([
    first.subarray(0, 1_500_000),
    seededRandom(3).bytes(1_500_000),
    first.subarray(1_500_000),
  ]);

  it('resumes after a broken connection', async () => {
    const url = await start(new WatchedStore());
    await (await clientsOf(url)).client.put(half);
    const { proxy, client } = await clientsOf(url);
    proxy.cutAfterBytes = 700_000;
    const reused = reuseCounter();
    const { onReused } = reused;
    expect(await buffer(client.get(digestBlob(half), { like: local, onReused }))).toEqual(half);
    expect(reused.bytes).toBeGreaterThan(first.length - few);
  });

  it('fails if the bytes from the server are wrong', async () => {
    const { proxy, client, files } = await clientsOf(await start(new WatchedStore()));
    await client.put(half);
    const info = await files.info((await files.upload('a', half)).file_id);
    proxy.alter = (bytes) => {
      for (let at = 2_000_000; at < 2_000_400; at += 100) {
        const found = bytes.indexOf(half.subarray(at, at + 16));
        if (found >= 0) bytes[found]! ^= 1;
      }
    };
    await expect(buffer(client.get(digestBlob(half), { like: local }))).rejects.toMatchObject({ code: 'corrupt' });
    await expect(buffer(files.downloadAll(info, { like: local }))).rejects.toMatchObject({ code: 'corrupt' });
  });
});

it('compresses the new chunks, although a delta is too short to measure the link', async () => {
  const store = new WatchedStore();
  await store.write(first);
  const { client, traffic } = await clientsOf(await start(store));
  const withText = spliced(first, 1_000_000, 'some text '.repeat(40_000));
  expect(await traffic(() => client.put(withText, { like: firstDigest }))).toBeLessThan(few);
  expect(await traffic(() => client.bytes(digestBlob(withText), { like: local }))).toBeLessThan(few);
});

describe('a file upload', () => {
  it('adds a version for unchanged content without sending it, and responds like a plain upload', async () => {
    const { files, traffic } = await clientsOf(await start(new WatchedStore()));
    const plain = await files.uploadFile('a', local);
    expect(
      await traffic(async () => {
        const again = await files.uploadFile('a', local, { contentType: 'a/b' });
        expect(again).toEqual({ ...plain, version: 2, modified_at: expect.any(String) });
      }),
    ).toBeLessThan(15_000);
    expect((await files.info(plain.file_id)).content_type).toBe('a/b');
    await expect(files.uploadFile('a', local, { ifExists: 'fail' })).rejects.toMatchObject({ code: 'already_exists' });
  });

  it('uses the better of two bases', async () => {
    const { client, files, traffic } = await clientsOf(await start(new WatchedStore()));
    await client.put(first);
    await files.upload('a', first.subarray(0, 1_000_000));
    expect(await traffic(() => files.upload('a', second, { like: firstDigest }))).toBeLessThan(few);
  });
});

it('does not fall back after it is canceled or closed', async () => {
  const store = new WatchedStore();
  const { client } = await clientsOf(await start(store));
  await client.put(first);
  const stopping = new AbortController();
  for (const [stop, signal] of [
    [() => stopping.abort(), stopping.signal],
    [() => client.close(), undefined],
  ] as const) {
    store.beforeRead = stop;
    await expect(client.put(second, { like: firstDigest, signal })).rejects.toMatchObject({ code: 'canceled' });
  }
  expect(await store.stat([secondDigest.hash])).toEqual([undefined]);
});
