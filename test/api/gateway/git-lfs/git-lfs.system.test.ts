// git-lfs objects on a server that is a cache, too.

import { createHash, randomBytes } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { parseHash } from '../../../../src/base/digest.js';
import { connect } from '../../../../src/client/connect.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { encodeTarget } from '../../../../src/names/cache-key/target.js';
import type { ServerConfig } from '../../../../src/server/config/config.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { serve } from '../../../support/servers/served.js';
import { openStoreIn, withDirectory } from '../../../support/stores/local-store.js';

const oidOf = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');
const objectPath = (bytes: Uint8Array) => `/lfs/team/art/objects/${oidOf(bytes)}`;
const cache = { bytesMax: 3 << 20, keepSeconds: 1 };

async function withServer(
  settings: Partial<ServerConfig>,
  body: (server: ReturnType<typeof callsTo>) => Promise<void>,
) {
  const { server, url } = await serve(undefined, { gateways: ['lfs', 'http'], ...settings });
  const calls = callsTo(url);
  try {
    await body(calls);
  } finally {
    calls.client.close();
    await server.close();
  }
}

function callsTo(url: string) {
  const client = connect(url);
  const send = async (method: string, path: string, body?: Buffer) => {
    const response = await fetch(url + path, { method, ...(body && { body }) });
    await response.arrayBuffer();
    return response.status;
  };
  /** Does not renew the blob's lease. */
  const has = async (bytes: Uint8Array) => {
    const { hash } = digestBlob(bytes);
    for await (const blob of client.list()) if (Buffer.compare(blob.hash, hash) === 0) return true;
    return false;
  };
  /** Stores cache entries until the blob is gone. */
  const fillUntilEvicted = (bytes: Uint8Array) =>
    vi.waitFor(
      async () => {
        await send('PUT', `/cache/ci/${randomBytes(8).toString('hex')}`, randomBytes(150_000));
        expect(await has(bytes)).toBe(false);
      },
      { timeout: 240_000, interval: 200 },
    );
  return { url, client, send, has, fillUntilEvicted };
}

const bucket = () => ({ url: 's3://bucket/folder', cacheBytesMax: 1 << 20, objects: new MemoryObjectStore(new Map()) });

it.each([
  ['a disk', () => ({})],
  ['a bucket', () => ({ bucket: bucket() })],
])('evicts a newer cache entry from %s, and the object only after its deletion', (_, settings) =>
  withDirectory((data) =>
    withServer({ data, cache, ...settings() }, async ({ send, has, fillUntilEvicted }) => {
      const [object, entry] = [randomBytes(100_000), randomBytes(100_000)];
      expect(await send('PUT', objectPath(object), object)).toBe(200);
      expect(await send('PUT', `/cache/ci/cas/${oidOf(entry)}`, entry)).toBe(200);
      await fillUntilEvicted(entry);
      expect(await has(object)).toBe(true);
      expect([await send('DELETE', objectPath(object)), await send('DELETE', objectPath(object))]).toEqual([204, 404]);
      await fillUntilEvicted(object);
    }),
  ),
);

it('requests an upload of bytes that only a build tool has stored', () =>
  withDirectory((data) =>
    withServer({ data }, async ({ url, send }) => {
      const object = randomBytes(100);
      const needsUpload = async () => {
        const body = JSON.stringify({ operation: 'upload', objects: [{ oid: oidOf(object), size: 100 }] });
        const headers = { 'content-type': 'application/vnd.git-lfs+json' };
        const response = await fetch(`${url}/lfs/team/art/objects/batch`, { method: 'POST', body, headers });
        return (await response.text()).includes('"upload"');
      };
      await send('PUT', `/cache/ci/cas/${oidOf(object)}`, object);
      expect(await needsUpload()).toBe(true);
      await send('PUT', objectPath(object), object);
      expect(await needsUpload()).toBe(false);
    }),
  ));

it('serves an object whose alias was lost', () =>
  withDirectory(async (data) => {
    const object = randomBytes(100);
    await withServer({ data }, async ({ send }) => void (await send('PUT', objectPath(object), object)));
    const store = await openStoreIn(data);
    expect(await store.keyRecords.delete([parseHash(oidOf(object))])).toEqual([true]);
    await store.close();
    await withServer({ data }, async ({ send }) => expect(await send('GET', objectPath(object))).toBe(200));
  }));

it('keeps what 0.2.0 stored under a SHA-256 until the operator allows its eviction', () =>
  withDirectory(async (data) => {
    const [old, entry] = [randomBytes(100_000), randomBytes(100_000)];
    const store = await openStoreIn(data);
    const { digest } = await store.write(old);
    await store.keyRecords.write([{ key: parseHash(oidOf(old)), bytes: encodeTarget(digest) }]);
    await store.close();
    await withServer({ data, cache }, async ({ client, send, has, fillUntilEvicted }) => {
      await send('PUT', '/cache/ci/entry', entry);
      await fillUntilEvicted(entry);
      expect(await has(old)).toBe(true);
      const retention = await client.retention();
      expect((await retention.explain(digest.hash)).neededBy).toContain('git-lfs');
      for await (const _ of retention.collect({ evictUnclassified: true }));
      await fillUntilEvicted(old);
    });
  }));
