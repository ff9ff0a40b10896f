// Pins and leases, through the client against a real server.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type BlobHash, parseHash } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import { clientLimits } from '../../../src/base/limits/client.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import type { RetentionClient } from '../../../src/client/services/retention-client.js';
import { digestBlob, hashBytes } from '../../../src/lib/blake3/hasher.js';
import { all } from '../../support/content/trees.js';
import { uploadTree } from '../../support/content/upload-tree.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

let served: Served;
let client: CairnClient;
let files: FileClient;
let retention: RetentionClient;

beforeAll(async () => {
  served = await serve(new WatchedStore());
  client = connect(served.url);
  files = new FileClient({ addresses: [served.url] });
  retention = await client.retention();
});

afterAll(async () => {
  files.close();
  client.close();
  await served.server.close();
});

const stored = async (content: string) => (await client.put(Buffer.from(content))).digest.hash;
const codeOf = (call: Promise<unknown>) => call.then(() => 'ok', errorCode);

it('pins blobs, trees and files, and reports their kind', async () => {
  const { file_id } = await files.upload('film', Buffer.from('a film'));
  const pinned: readonly (readonly [BlobHash, string])[] = [
    [await stored('a blob'), 'blob'],
    [parseHash(await uploadTree(client, { a: 'a' })), 'tree'],
    [parseHash((await files.info(file_id)).manifest!), 'file'],
  ];
  for (const [hash, kind] of pinned) {
    const pin = await retention.pin('kinds', hash);
    expect(pin).toEqual({ name: 'kinds', hash, kind, addedAt: expect.any(Number) });
    expect(await all(retention.pins('kinds'))).toContainEqual(pin);
  }
});

it('refuses to pin incomplete data', async () => {
  const tree = parseHash(await uploadTree(client, { a: 'kept', b: 'deleted from a tree' }));
  const { file_id } = await files.upload('torn', Buffer.from('deleted from a file'));
  const manifest = parseHash((await files.info(file_id)).manifest!);
  const gone = ['deleted from a tree', 'deleted from a file'].map((content) => hashBytes(Buffer.from(content)));
  expect(await client.delete(gone, { force: true })).toEqual([true, true]);
  expect(await codeOf(retention.pin('torn', tree))).toBe('failed_precondition');
  expect(await codeOf(retention.pin('torn', manifest))).toBe('conflict');
  expect(await codeOf(retention.pin('torn', gone[0]!))).toBe('not_found');
  expect(await codeOf(all(retention.pins('torn')))).toBe('not_found');
});

it('lists more than one page of pins, and removes one or all', async () => {
  const hashes = await Promise.all(Array.from({ length: 120 }, (_, i) => stored(`${i}`)));
  for (const hash of hashes) await retention.pin('many', hash);
  expect(await all(retention.pins('many'))).toHaveLength(120);
  await retention.unpin('many', hashes[0]);
  expect(await all(retention.pins('many'))).toHaveLength(119);
  await retention.unpin('many');
  expect(await codeOf(retention.unpin('many'))).toBe('not_found');
  expect(await codeOf(all(retention.pins('many@1')))).toBe('not_found');
});

it('extends leases in a cache, and reports missing blobs', async () => {
  const here = (await client.put(Buffer.from('in the cache'))).digest;
  const gone = digestBlob(Buffer.from('not in the cache'));
  expect(await retention.extendLease([gone, here])).toEqual({ missing: [gone], keptUntil: undefined });
  const data = await mkdtemp(join(tmpdir(), 'cairn-lease-'));
  const cache = await serve(undefined, { data, cache: { bytesMax: 2 ** 30, keepSeconds: 1000 } });
  const cached = connect(cache.url);
  try {
    const many = Array.from({ length: clientLimits.negotiateCountMax }, () => here);
    await cached.put(Buffer.from('in the cache'));
    const before = Date.now();
    const { missing, keptUntil } = await (await cached.retention()).extendLease([...many, gone]);
    expect(missing).toEqual([gone]);
    expect(keptUntil).toBeGreaterThanOrEqual(before + 1_000_000);
  } finally {
    cached.close();
    await cache.server.close();
    await rm(data, { recursive: true });
  }
});
