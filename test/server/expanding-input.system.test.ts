// Runs every traversal of user-supplied structures on a few kilobytes that expand to billions of entries. A traversal
// that expands them never ends. Each blob goes to a server, and to an in-memory store that never yields, for the
// traversals that are called directly.

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ByteBudget } from '../../src/base/async/byte-budget.js';
import { systemClock } from '../../src/base/clock.js';
import { type BlobHash, type Digest, formatHash, hashesEqual, hashHex } from '../../src/base/digest.js';
import { protocolLimits } from '../../src/base/limits/protocol.js';
import { storeLimits } from '../../src/base/limits/store.js';
import { connect } from '../../src/client/connect.js';
import { encodeBranch, encodeLeaf } from '../../src/format/chunk/manifest-node.js';
import { encodeNode } from '../../src/format/tree/tree-node.js';
import {
  ActionCache,
  ActionResultSchema,
  ContentAddressableStorage,
  DigestFunction_Value,
  DirectorySchema,
  TreeSchema,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { refuseMissingChunks } from '../../src/names/file/missing-chunks.js';
import { readFile } from '../../src/names/file/read-file.js';
import { storedManifest } from '../../src/names/file/stored-manifest.js';
import { encodeVersion, treeNameKeys } from '../../src/names/tree/tree-name-rows.js';
import { findReferencedDamage, fsckPathsCountMax } from '../../src/server/offline/fsck/check-metadata.js';
import { memoryKv } from '../support/access/accounts.js';
import { all, branch, file, leaf, link } from '../support/content/trees.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { type Served, serve } from '../support/servers/served.js';
import { withDirectory } from '../support/stores/local-store.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const rows = protocolLimits.manifestRowsCountMax;
const store = new MemoryStore();
const data = suiteDirectory('test');
let served: Served;
let client: ReturnType<typeof connect>;
let sessionManager: Http2SessionManager;
const put = async (bytes: Uint8Array) => (await Promise.all([store.write(bytes), client.put(bytes)]))[0].digest;
const times = <T>(count: number, item: T): T[] => Array(count).fill(item);

/** The root of `height` nodes that list the byte `x` 512 ** height times. */
async function manifestOfHeight(height: number): Promise<BlobHash> {
  const chunk = { digest: await put(Buffer.from('x')), sha256: createHash('sha256').update('x').digest() };
  let { hash } = await put(encodeLeaf(times(rows, chunk)));
  for (let level = 1; level < height; level++) {
    ({ hash } = await put(
      encodeBranch(level, times(rows, { node: hash, bytes: rows ** level, chunkCount: rows ** level })),
    ));
  }
  return hash;
}

/** Each of its 30 branches references the one below twice. */
async function sharingTree(): Promise<string> {
  await put(Buffer.from('x'));
  let node = await put(encodeNode(leaf(file('a', 'x'))));
  for (let level = 0; level < 30; level++) {
    const part = { node, itemCount: 2 ** level, fileBytes: 2 ** level };
    node = await put(encodeNode(branch({ ...part, firstPath: 'a' }, { ...part, firstPath: 'b' })));
  }
  return formatHash(node.hash);
}

beforeAll(async () => {
  served = await serve(undefined, { data, gateways: ['bazel'] });
  client = connect(served.url);
  sessionManager = new Http2SessionManager(served.url);
}, 60_000);
afterAll(async () => {
  client.close();
  sessionManager.abort();
  await served.server.close();
});

const cairn = (...args: string[]) => runCairn(args, { server: served.url });
const addFile = (name: string, manifest: BlobHash) =>
  fetch(`${served.url}/api/v1/files/stored`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ file_name: name, manifest: formatHash(manifest) }),
  });

describe('a manifest that repeats its nodes', () => {
  let fileId: string;
  beforeAll(async () => {
    const added = (await (await addFile('long', await manifestOfHeight(3))).json()) as { data: { file_id: string } };
    fileId = added.data.file_id;
    // Pins have no size limit, so this also represents data that an earlier release has accepted.
    expect(await cairn('pin', 'add', 'longest', formatHash(await manifestOfHeight(5)))).toMatchObject({ code: 0 });
  }, 60_000);

  it('is refused as a file beyond the limit', async () => {
    expect((await addFile('longer', await manifestOfHeight(4))).status).toBe(413);
  });

  it.each([
    { path: '/info', want: { data: { file_size: rows ** 3 } } },
    { path: '/chunks?page=1000000&page_size=2', want: { data: { total: rows ** 3, chunks: [{}, {}] } } },
  ])('is described at $path', async ({ path, want }) => {
    expect(await (await fetch(`${served.url}/api/v1/files/${fileId}${path}`)).json()).toMatchObject(want);
  });

  it.each([['gc'], ['du'], ['why', formatHash(file('', 'x').digest.hash)]])('lets cairn %s finish', async (...args) => {
    expect(await cairn(...args)).toMatchObject({ code: 0 });
  });

  it('is read by the client batch by batch', async () => {
    const pieces = client.getFile(await manifestOfHeight(5));
    expect(Buffer.from((await pieces.next()).value).toString()).toMatch(/^x+$/);
    await pieces.return(undefined);
  });

  it.each<[string, (root: BlobHash, signal: AbortSignal) => Promise<unknown>]>([
    ['admission', (root, signal) => storedManifest(store, root, signal)],
    ['the check for missing chunks', (root, signal) => refuseMissingChunks(store, { root }, signal)],
    [
      'a download',
      async (root, signal) => {
        const manifest = { root, bytes: rows ** 3, chunkCount: rows ** 3 };
        const memory = { budget: new ByteBudget(storeLimits.readBytesMax), clock: systemClock };
        for await (const _ of readFile({
          store,
          manifest,
          range: { start: 0, end: manifest.bytes },
          signal,
          ...memory,
        }));
      },
    ],
  ])('yields during %s, which stops when its caller cancels', async (_, walk) => {
    const root = await manifestOfHeight(3);
    const leaving = new AbortController();
    void setImmediate().then(() => leaving.abort());
    await expect(walk(root, leaving.signal)).rejects.toMatchObject({ code: 'canceled' });
  });
});

describe('a tree that repeats its nodes', () => {
  it.each<[string, (tree: string, directory: string, other: string) => string[]]>([
    ['ls', (tree) => ['ls', tree]],
    ['diff', (tree, _, other) => ['diff', other, tree]],
    ['checkout', (tree, directory) => ['checkout', tree, directory]],
    ['verify', (tree, directory) => ['verify', tree, directory]],
    ['pin', (tree) => ['pin', 'add', 'tree', tree]],
  ])('is refused by cairn %s', (_, argsOf) =>
    withDirectory(async (directory) => {
      const other = formatHash((await put(encodeNode(leaf(file('z', 'x'))))).hash);
      const { code, stderr } = await cairn(...argsOf(await sharingTree(), directory, other));
      expect(stderr).toContain('malformed tree');
      expect(code).not.toBe(0);
    }),
  );

  it.each(['.tar', '/'])('is refused at /trees/TREE%s', async (rest) => {
    const response = await fetch(`${served.url}/trees/${await sharingTree()}${rest}`);
    expect(await response.text()).toContain('malformed tree');
  });

  it('terminates on a path through symlinks that double it', async () => {
    const links = Array.from({ length: 40 }, (_, i) => link(`l${i + 10}`, i === 39 ? '.' : `l${i + 11}/l${i + 11}`));
    const { hash } = await put(encodeNode(leaf(...links)));
    expect(await (await fetch(`${served.url}/trees/${formatHash(hash)}/l10`)).text()).toContain(
      'too many levels of symbolic links',
    );
  });
});

it("lets fsck look up the paths of only some of a tree's missing blobs", async () => {
  const items = Array.from({ length: 3 * fsckPathsCountMax }, (_, i) => file(`${1000 + i}`));
  const { hash: tree } = await put(encodeNode(leaf(...items)));
  const kv = await memoryKv();
  const value = encodeVersion({ name: 'docs', version: 1, tree, storedAt: 0, host: '', itemCount: 0, fileBytes: 0 });
  await kv.txn({ success: [{ kind: 'put', key: treeNameKeys.version('docs', 1), value }] });
  const found = await findReferencedDamage({ report() {} }, kv, { store, isWhole: (hash) => hashesEqual(hash, tree) });
  const withoutPath = [...found.values()].filter(({ referrer }) => referrer === 'the tree "docs@1"');
  expect([found.size, withoutPath.length]).toEqual([items.length, items.length - fsckPathsCountMax]);
});

describe('the Remote Execution API', () => {
  const digestFunction = DigestFunction_Value.BLAKE3;
  const transport = () => createGrpcTransport({ baseUrl: served.url, sessionManager });
  const named = ({ hash, size }: Digest) => ({ hash: hashHex(hash), sizeBytes: BigInt(size) });

  it('sends a directory once although GetTree reaches it 2 ** 60 times', async () => {
    let digest = named(await put(toBinary(DirectorySchema, create(DirectorySchema, { files: [{ name: 'x' }] }))));
    for (let level = 0; level < 60; level++) {
      const directories = ['a', 'b'].map((name) => ({ name, digest }));
      digest = named(await put(toBinary(DirectorySchema, create(DirectorySchema, { directories }))));
    }
    const pages = await all(
      createClient(ContentAddressableStorage, transport()).getTree({ rootDigest: digest, digestFunction }),
    );
    expect(pages.flatMap(({ directories }) => directories)).toHaveLength(61);
  });

  it('reads a tree once although a result references it thousands of times', async () => {
    const files = times(10_000, { digest: named(await put(Buffer.from('x'))) });
    const treeDigest = named(await put(toBinary(TreeSchema, create(TreeSchema, { root: { files } }))));
    const actionResult = create(ActionResultSchema, { outputDirectories: times(10_000, { treeDigest }) });
    const cache = createClient(ActionCache, transport());
    const action = { actionDigest: treeDigest, digestFunction };
    await cache.updateActionResult({ ...action, actionResult });
    expect((await cache.getActionResult(action)).outputDirectories).toHaveLength(10_000);
  });

  it.each([
    { name: 'beyond the limit', sizeBytes: 32_768n * 4n * 2n ** 20n },
    { name: 'that declares less than its chunks have', sizeBytes: 1000n },
  ])('refuses to splice a blob $name', async ({ sizeBytes }) => {
    const chunkDigests = times(32_768, named(await put(new Uint8Array(4 * 2 ** 20))));
    const request = { blobDigest: { hash: '0'.repeat(64), sizeBytes }, chunkDigests, digestFunction };
    const splicing = createClient(ContentAddressableStorage, transport()).spliceBlob(request);
    await expect(splicing).rejects.toMatchObject({ code: Code.InvalidArgument });
  });
});

it('backs up, restores and checks a store that has such a manifest', () =>
  withDirectory(async (directory) => {
    await cairn('pin', 'add', 'backed-up', formatHash(await manifestOfHeight(5)));
    const [backup, restored] = [join(directory, 'backup'), join(directory, 'restored')];
    expect(await cairn('backup', backup)).toMatchObject({ code: 0 });
    expect(await cairn('restore', backup, '--data', restored)).toMatchObject({ code: 0 });
    expect(await cairn('fsck', '--data', restored)).toMatchObject({ code: 0 });
  }));
