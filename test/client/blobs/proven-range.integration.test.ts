// Verified reads from correct servers and from servers that tamper with the data.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { toDigest } from '../../../src/base/digest.js';
import type { BlobClient } from '../../../src/client/blob-client.js';
import { checkedSlice, verifiedRange } from '../../../src/client/blobs/proven-range.js';
import { connect as connectPage } from '../../../src/client/browser/connect.js';
import { connect } from '../../../src/client/client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { openSlice, sliceOf } from '../../support/content/slices.js';
import { type CuttingProxy, startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { flipInSevens } from '../../support/network/flip-in-sevens.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';

/** Returns the bytes received and the code of the final error. */
async function read(pieces: AsyncIterable<Uint8Array>): Promise<{ readonly bytes: Buffer; readonly code: unknown }> {
  const all: Uint8Array[] = [];
  try {
    for await (const piece of pieces) all.push(piece.slice());
    return { bytes: Buffer.concat(all), code: undefined };
  } catch (error) {
    return { bytes: Buffer.concat(all), code: (error as { code?: unknown }).code };
  }
}

describe('a slice', () => {
  const blob = seededRandom(4).bytes(100_000);
  const digest = digestBlob(blob);
  const range = { start: 20_000, end: 90_000 };

  const tamperings: { name: string; tamper: (slice: Uint8Array) => Uint8Array; code?: string; provenBytes?: number }[] =
    [
      { name: 'is rejected when its last byte is wrong', tamper: (slice) => flipped(slice, slice.length - 1) },
      { name: 'is rejected when a parent is wrong', tamper: (slice) => flipped(slice, 8), provenBytes: 0 },
      { name: 'is rejected when it ends early', tamper: (slice) => slice.subarray(0, -1) },
      {
        name: 'is rejected when it has trailing bytes',
        tamper: (slice) => Buffer.concat([slice, Buffer.from('x')]),
        provenBytes: 70_000,
      },
      { name: 'is rejected when it is empty', tamper: () => new Uint8Array(0), provenBytes: 0 },
      {
        name: 'with a different size belongs to a different blob',
        tamper: (slice) => flipped(slice, 0),
        code: 'not_found',
        provenBytes: 0,
      },
    ];
  it.each(tamperings)('$name', async ({ tamper, code = 'corrupt', provenBytes = 65_536 + 16_384 - 20_000 }) => {
    const slice = tamper(await sliceOf(blob, range));
    async function* readSlice() {
      for (let at = 0; at < slice.length; at += 1000) yield slice.subarray(at, at + 1000);
    }
    const proven = await read(verifiedRange(readSlice, digest, range, undefined));
    expect({ code: proven.code, length: proven.bytes.length }).toEqual({ code, length: provenBytes });
    expect(proven.bytes.equals(blob.subarray(range.start, range.start + provenBytes))).toBe(true);
    expect((await read(checkedSlice(readSlice, digest, range, undefined))).code).toBe(code);
  });

  function flipped(slice: Uint8Array, at: number): Uint8Array {
    const changed = slice.slice();
    changed[at]! ^= 1;
    return changed;
  }
});

describe.each<{ name: string; open: (url: string) => BlobClient }>([
  // The proxy could not find the sevens in a compressed response.
  { name: 'the Node client', open: (url) => connect(url, { compression: 'never' }) },
  { name: 'the browser client', open: connectPage },
])('$name', ({ open }) => {
  const blob = new Uint8Array(3_000_000).fill(7);
  const digest = digestBlob(blob);
  let served: Served;
  let proxy: CuttingProxy;
  let client: BlobClient;

  beforeAll(async () => {
    const store = new WatchedStore();
    await store.write(blob);
    served = await serve(store);
    proxy = await startCuttingProxy(served.url);
    client = open(proxy.url);
  });
  afterAll(async () => {
    client.close();
    await proxy.close();
    await served.server.close();
  });

  it.each([
    { name: 'a whole blob', range: { start: 0 } },
    { name: 'a range', range: { start: 5, length: 100_000 } },
    { name: 'the last byte', range: { start: 2_999_999 } },
    { name: 'an empty range at the end', range: { start: 3_000_000 } },
    { name: 'an empty range in the middle', range: { start: 9, length: 0 } },
  ])('verifies $name', async ({ range }) => {
    const { bytes, code } = await read(client.get(digest.hash, { ...range, verify: true }));
    expect(code).toBeUndefined();
    const { start, length = blob.length } = range;
    expect(bytes.equals(blob.subarray(start, start + length))).toBe(true);
    const slice = await read(client.slice(digest, range));
    const { proven, failure } = openSlice([slice.bytes], digest.hash, { start, end: start + length });
    expect(failure).toBeUndefined();
    expect(bytes.equals(proven)).toBe(true);
  });

  it('reports a missing blob', async () => {
    const absent = digestBlob(new Uint8Array(9));
    expect((await read(client.get(absent, { verify: true }))).code).toBe('not_found');
    expect((await read(client.get(toDigest(digest.hash, 10), { verify: true }))).code).toBe('not_found');
    expect((await read(client.get(digest, { start: 3_000_001, verify: true }))).code).toBe('out_of_range');
  });

  it('rejects a bit flipped in transit, and everything after it', async () => {
    proxy.alter = flipInSevens(1_500_000);
    const part = { start: 10, length: 2_900_000 };
    const believed = await read(client.get(digest, part));
    expect([believed.code, believed.bytes.length]).toEqual([undefined, part.length]);
    expect(believed.bytes.every((byte) => byte === 7)).toBe(false);
    proxy.alter = flipInSevens(1_500_000);
    const { bytes, code } = await read(client.get(digest, { ...part, verify: true }));
    expect(code).toBe('corrupt');
    expect(bytes.length).toBeGreaterThan(1_000_000);
    expect(bytes.length).toBeLessThan(1_500_000);
    expect(bytes.every((byte) => byte === 7)).toBe(true);
    proxy.alter = () => {};
  });
});

it('resumes a verified download after an interruption', async () => {
  const blob = seededRandom(5).bytes(6_000_000);
  const store = new WatchedStore();
  const { digest } = await store.write(blob);
  const served = await serve(store);
  const proxy = await startCuttingProxy(served.url);
  const client = connect(proxy.url);
  try {
    proxy.cutAfterBytes = 2_000_000;
    const { bytes, code } = await read(client.get(digest, { start: 77, verify: true }));
    expect(code).toBeUndefined();
    expect(bytes.equals(blob.subarray(77))).toBe(true);
    expect(proxy.connectionCount).toBeGreaterThan(2);
  } finally {
    client.close();
    await proxy.close();
    await served.server.close();
  }
});
