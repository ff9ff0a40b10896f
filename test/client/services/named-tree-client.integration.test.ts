// Named trees, through the client against a real server.

import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type BlobHash, parseHash, toHash } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { connect } from '../../../src/client/client.js';
import type { NamedTreeClient } from '../../../src/client/services/named-tree-client.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { all } from '../../support/content/trees.js';
import { type TestTree, uploadTree } from '../../support/content/upload-tree.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

let served: Served;
let client: CairnClient;
let names: NamedTreeClient;

beforeAll(async () => {
  served = await serve(new WatchedStore());
  client = connect(served.url);
  names = await client.namedTrees();
});

afterAll(async () => {
  client.close();
  await served.server.close();
});

const planted = async (tree: TestTree): Promise<BlobHash> => parseHash(await uploadTree(client, tree));
const codeOf = (call: Promise<unknown>) => call.then(() => 'ok', errorCode);

it('names a tree, and returns its details', async () => {
  const tree = await planted({ a: 'aa', b: { directory: true } });
  const before = Date.now();
  const set = await names.set('site', tree, { host: 'laptop' });
  expect(set).toMatchObject({ name: 'site', version: 1, tree, host: 'laptop', itemCount: 2, fileBytes: 2 });
  expect(set.storedAt).toBeGreaterThanOrEqual(before);
  expect(await names.find('site@1')).toEqual(set);
  expect(await codeOf(names.set('site', tree, { expectedVersion: 0 }))).toBe('failed_precondition');
  expect(await codeOf(names.set('./a', tree))).toBe('invalid_argument');
});

it('refuses to name an incomplete tree', async () => {
  const tree = await planted({ a: 'kept', b: 'deleted' });
  const [b] = await client.delete([(await client.put(Buffer.from('deleted'))).digest.hash]);
  expect(b).toBe(true);
  expect(await codeOf(names.set('torn', tree))).toBe('failed_precondition');
  expect(await codeOf(names.set('torn', toHash(new Uint8Array(32))))).toBe('not_found');
  expect(await codeOf(names.set('torn', (await client.put(Buffer.from('no tree'))).digest.hash))).toBe(
    'invalid_argument',
  );
  expect(await codeOf(names.find('torn'))).toBe('not_found');
});

it('lists names and versions in pages', async () => {
  const trees = await Promise.all(['0', '1', '2'].map((content) => planted({ file: content })));
  for (let i = 0; i < 120; i++) await names.set('often', trees[i % 3]!);
  for (let i = 0; i < 21; i++) await names.set(`page ${String(i).padStart(2, '0')}`, trees[0]!);
  expect((await all(names.versions('often'))).map(({ version }) => version)).toEqual(
    Array.from({ length: 120 }, (_, i) => 120 - i),
  );
  const listed = (await all(names.list())).map(({ name }) => name);
  expect(listed).toEqual([...listed].sort());
  expect(listed.filter((name) => name.startsWith('page '))).toHaveLength(21);

  const service = createClient(TreeService, createGrpcTransport({ baseUrl: served.url }));
  const page = await service.listNamedTrees({});
  expect([page.trees.length, page.totalCount]).toEqual([20, BigInt(listed.length)]);
  const versions = await service.listTreeVersions({ name: 'often', pageSize: 1000 });
  expect([versions.trees.length, versions.totalCount]).toEqual([100, 120n]);
  const foreign = service.listNamedTrees({ pageToken: versions.nextPageToken });
  expect(await codeOf(foreign)).not.toBe('ok');
});

it('deletes a version, or all', async () => {
  for (const content of ['0', '1', '2']) await names.set('short', await planted({ file: content }));
  await names.delete('short@3');
  expect((await names.find('short')).version).toBe(2);
  await names.delete('short');
  expect(await codeOf(names.delete('short'))).toBe('not_found');
  expect(await codeOf(all(names.versions('short')))).toBe('not_found');
});

it('prunes more than one page of versions', async () => {
  const trees = await Promise.all(['0', '1'].map((content) => planted({ file: content })));
  for (let i = 0; i < 120; i++) await names.set('pruned', trees[i % 2]!);
  const versions = async (pruned: AsyncIterable<{ version: number }>) =>
    (await all(pruned)).map((each) => each.version);
  const gone = Array.from({ length: 115 }, (_, i) => 115 - i);
  expect(await versions(names.prune('pruned', { last: 5 }, { dryRun: true }))).toEqual(gone);
  expect(await versions(names.prune('pruned', { last: 5 }))).toEqual(gone);
  expect(await versions(names.versions('pruned'))).toEqual([120, 119, 118, 117, 116]);
  expect(await codeOf(all(names.prune('pruned', {})))).toBe('invalid_argument');
});
