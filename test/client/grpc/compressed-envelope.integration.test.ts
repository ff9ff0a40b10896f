// Bytes on the wire with and without compression.

import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/client.js';
import { decompressed } from '../../../src/client/grpc/compressed-envelope.js';
import type { ConnectOptions } from '../../../src/client/transport/connect-options.js';
import { compress } from '../../../src/lib/zstd/zstd.js';
import { textKey } from '../../../src/meta/keys.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const key = textKey('key');
const value = Buffer.alloc(300_000, 'text');
let served: Served;

beforeAll(async () => {
  served = await serve(new MemoryStore());
});
afterAll(() => served.server.close());

/** Writes and reads the value, and checks the response size. Returns the number of bytes sent to the server. */
async function roundTrip(options: ConnectOptions, bytesBack: number): Promise<number> {
  const proxy = await startCuttingProxy(served.url);
  proxy.cutAfterBytes = bytesBack;
  const client = connect(proxy.url, { ...options, retryCount: 0 });
  try {
    const kv = await client.metadata();
    await kv.txn({ success: [{ kind: 'put', key, value }] });
    expect(Buffer.from((await kv.get(key))!.value).equals(value)).toBe(true);
    return proxy.bytesToServer;
  } finally {
    client.close();
    await proxy.close();
  }
}

describe('text', () => {
  it('is compressed in both directions if enabled', async () => {
    expect(await roundTrip({ compression: true }, 20_000)).toBeLessThan(20_000);
  });

  it('is not compressed by default', async () => {
    expect(await roundTrip({}, Number.POSITIVE_INFINITY)).toBeGreaterThan(value.length);
    await expect(roundTrip({}, 20_000)).rejects.toMatchObject({ code: 'unavailable' });
  });
});

it.each([
  { encoding: 'gzip', encode: (bytes: Uint8Array) => gzipSync(bytes, { level: 1 }) },
  { encoding: 'zstd', encode: (bytes: Uint8Array) => compress(bytes, 1) },
] as const)('rejects $encoding that exceeds the message limit, or is invalid', ({ encoding, encode }) => {
  expect(decompressed(encode(value), encoding).length).toBe(value.length);
  expect(() => decompressed(encode(Buffer.alloc(20_000_000)), encoding)).toThrow(
    expect.objectContaining({ code: 'too_large' }),
  );
  expect(() => decompressed(value, encoding)).toThrow(expect.objectContaining({ code: 'internal' }));
});
