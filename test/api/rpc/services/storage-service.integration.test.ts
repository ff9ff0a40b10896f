// Numbered files over the wire, with our schema.

import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { BlockService } from '../../../../src/gen/cairn/v1/block_service_pb.js';
import { StorageService } from '../../../../src/gen/hugo/v1/storage/storage_pb.js';
import { type Served, serve, WatchedStore } from '../../../support/servers/served.js';
import { bytesOf, storageSuite } from './storage-suite.js';

let served: Served;
const store = new WatchedStore();
beforeAll(async () => {
  served = await serve(store);
});
afterAll(() => served.server.close());

describe('StorageService', () =>
  storageSuite(
    () => served.url,
    () => StorageService,
    100n,
  ));

describe('BlockService', () => {
  it('lists, removes and truncates versions', async () => {
    const transport = createGrpcTransport({ baseUrl: served.url });
    const files = createClient(StorageService, transport);
    const versions = createClient(BlockService, transport);
    const ino = 300n;
    for (const text of ['a', 'bb', 'ccc']) await files.write({ ino, blockData: bytesOf(text) });
    expect((await versions.stat({ ino })).version).toMatchObject({
      version: 3n,
      end: 3n,
      blockCount: 3n,
      blockBytes: 6n,
    });
    expect((await versions.truncate({ ino, end: 1n })).version).toMatchObject({ version: 4n, end: 1n, blockCount: 1n });
    const first = await versions.listVersions({ ino, pageSize: 3 });
    expect(first).toMatchObject({ totalCount: 4n, versions: [{ version: 4n }, { version: 3n }, { version: 2n }] });
    const second = await versions.listVersions({ ino, pageSize: 3, pageToken: first.nextPageToken });
    expect(second).toMatchObject({ nextPageToken: '', versions: [{ version: 1n }] });
    const rule = { ino, keepLast: 2n };
    const removed = [{ version: 2n }, { version: 1n }];
    expect(await versions.pruneVersions({ ...rule, dryRun: true })).toMatchObject({ versions: removed });
    expect(await versions.pruneVersions(rule)).toMatchObject({ versions: removed, nextPageToken: '' });
    expect(await versions.listVersions({ ino })).toMatchObject({ totalCount: 2n });
    await expect(files.read({ ino, historyVersion: 1n })).rejects.toMatchObject({ code: Code.NotFound });
    await expect(versions.pruneVersions({ ino })).rejects.toMatchObject({ code: Code.InvalidArgument });
    await expect(versions.stat({ ino: 999n })).rejects.toMatchObject({ code: Code.NotFound });
  });
});
