// Reads files by manifest digest, with the Node and browser clients.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type BlobHash, parseHash } from '../../../src/base/digest.js';
import type { BlobClient } from '../../../src/client/blob-client.js';
import { connect as connectPage } from '../../../src/client/browser/connect.js';
import { connect, FileClient } from '../../../src/client/client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { flipInSevens } from '../../support/network/flip-in-sevens.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';

const store = new WatchedStore();
let served: Served;
let files: FileClient;

beforeAll(async () => {
  // Small chunks, so that a manifest has several levels.
  served = await serve(store, { chunking: { kind: 'fixed', chunkBytes: 1000 } });
  files = new FileClient({ addresses: [served.url] });
});

afterAll(async () => {
  files.close();
  await served.server.close();
});

async function stored(name: string, content: Uint8Array): Promise<BlobHash> {
  const { file_id } = await files.upload(name, content);
  return parseHash((await files.info(file_id)).manifest!);
}

async function read(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece.slice());
  return Buffer.concat(all);
}

describe.each<{ name: string; open: (url: string) => BlobClient }>([
  // The proxy could not find the sevens in a compressed response.
  { name: 'the Node client', open: (url) => connect(url, { compression: 'never' }) },
  { name: 'the browser client', open: connectPage },
])('$name', ({ open }) => {
  const content = seededRandom(6).bytes(700_123);
  let client: BlobClient;
  let manifest: BlobHash;

  beforeAll(async () => {
    client = open(served.url);
    manifest = await stored('file', content);
  });
  afterAll(() => client.close());

  it.each([
    { name: 'part of a chunk', start: 512_300, length: 50 },
    { name: 'two partial chunks around a whole one', start: 511_500, length: 2000 },
    { name: 'the end', start: 699_000 },
    { name: 'an empty range', start: 700_123 },
    { name: 'the whole file', start: 0 },
  ])('reads $name', async ({ start, length }) => {
    const part = await read(client.getFile(manifest, { start, ...(length !== undefined && { length }) }));
    expect(part.equals(content.subarray(start, start + (length ?? content.length)))).toBe(true);
  });

  it('can stop in the middle', async () => {
    for await (const piece of client.getFile(manifest)) {
      expect(piece.length).toBeGreaterThan(0);
      break;
    }
    await expect.poll(() => store.openHandles).toBe(0);
  });

  it('rejects invalid requests', async () => {
    const other = (await client.put(Buffer.from('no manifest'))).digest.hash;
    await expect(read(client.getFile(other))).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect(read(client.getFile(digestBlob(Buffer.from('absent')).hash))).rejects.toMatchObject({
      code: 'not_found',
    });
    await expect(read(client.getFile(manifest, { start: 700_124 }))).rejects.toMatchObject({ code: 'out_of_range' });
  });

  it('rejects a chunk that was modified in transit, also in a partial read', async () => {
    const sevens = await stored('sevens', new Uint8Array(5000).fill(7));
    const proxy = await startCuttingProxy(served.url);
    const deceived = open(proxy.url);
    try {
      for (const range of [{ start: 3300, length: 600 }, { start: 0 }]) {
        proxy.alter = (bytes) => flipInSevens(0)(bytes);
        await expect(read(deceived.getFile(sevens, range))).rejects.toMatchObject({ code: 'corrupt' });
      }
    } finally {
      deceived.close();
      await proxy.close();
    }
  });
});
