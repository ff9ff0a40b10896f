// The limits of `PublicContent`. test/e2e/access-matrix.strangers.system.test.ts has its rule.

import { expect, it, vi } from 'vitest';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { systemRandom } from '../../../src/base/random.js';
import { encodeLeaf } from '../../../src/format/chunk/manifest-node.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { keyText } from '../../../src/meta/keys.js';
import { encodeFileRow, encodeVersionRow, fileKeys } from '../../../src/names/file/file-rows.js';
import {
  idlePublicMarksMillisecondsMax,
  PublicContent,
  publicMarksMillisecondsMax,
  waitingBlobsCountMax,
} from '../../../src/names/namespace/public-content.js';
import { encodeVersion, treeNameKeys } from '../../../src/names/tree/tree-name-rows.js';
import { HeldClock, memoryKv } from '../../support/access/accounts.js';
import { file, leaf } from '../../support/content/trees.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const node = encodeNode(leaf(file('a.txt', 'content')));
const blob = digestBlob(Buffer.from('content')).hash;

/** The public tree's node is missing from the store. */
async function open() {
  const [kv, store, clock] = [await memoryKv(), new MemoryStore(), new HeldClock()];
  const version = {
    name: 'open',
    version: 1,
    tree: digestBlob(node).hash,
    storedAt: 1,
    host: '',
    itemCount: 1,
    fileBytes: 7,
  };
  await kv.txn({ success: [{ kind: 'put', key: treeNameKeys.version('open', 1), value: encodeVersion(version) }] });
  const catalog = { all: [{ namespace: 'open', isPublic: true }] };
  return { kv, store, clock, content: new PublicContent({ kv, store, clock, catalog, random: systemRandom }) };
}

it('finds the blobs below a repaired node when its marks have expired', async () => {
  const { store, clock, content } = await open();
  expect(await content.hasAll([blob], 'blob')).toBe(false);
  await store.write(node);
  clock.pass(publicMarksMillisecondsMax);
  await expect.poll(() => content.hasAll([blob], 'blob')).toBe(true);
});

it('responds from the old marks while it builds new ones', async () => {
  const { store, clock, content } = await open();
  await store.write(node);
  expect(await content.hasAll([blob], 'blob')).toBe(true);
  const read = vi.spyOn(store, 'open').mockReturnValue(new Promise(() => {}));
  clock.pass(publicMarksMillisecondsMax);
  expect(await content.hasAll([blob], 'blob')).toBe(true);
  await expect.poll(() => read).toHaveBeenCalledOnce();
  expect(await content.hasAll([blob], 'blob')).toBe(true);
});

it('follows the changes while nobody asks, and stops after a day', async () => {
  const opened = await open();
  const { store, clock, content } = opened;
  const timers = vi.spyOn(clock, 'after');
  const followings = () => timers.mock.calls.filter(([delay]) => delay === metadataLimits.kvHistoryMilliseconds / 2);
  await content.hasAll([blob], 'blob');
  const root = await addVersion(opened, 'open/log', 1);
  const read = vi.spyOn(store, 'open');
  clock.pass(publicMarksMillisecondsMax);
  followings()[0]![1]();
  await expect.poll(followings).toHaveLength(2);
  expect(read.mock.calls.map(([hash]) => hash)).toEqual([root]);

  clock.pass(idlePublicMarksMillisecondsMax);
  followings()[1]![1]();
  read.mockClear();
  expect(await content.hasAll([root], 'manifest')).toBe(true);
  expect(read).toHaveBeenCalledTimes(2);
});

it('refuses a query while too many blobs wait, and admits it afterwards', async () => {
  const { content } = await open();
  const waiting = content.hasAll(Array(waitingBlobsCountMax - 1).fill(blob), 'blob');
  await expect(content.hasAll([blob], 'blob')).rejects.toMatchObject({ code: 'overloaded' });
  await waiting;
  expect(await content.hasAll([blob], 'blob')).toBe(false);
});

/** Adds a version to the file under a name, and returns the root of its manifest. */
async function addVersion({ kv, store }: Awaited<ReturnType<typeof open>>, name: string, version: number) {
  const digest = digestBlob(Buffer.from(`version ${version}`));
  const { digest: root } = await store.write(encodeLeaf([{ digest, sha256: new Uint8Array(32) }]));
  const latest = {
    version,
    storedAt: 1,
    manifest: { root: root.hash, bytes: digest.size, chunkCount: 1 },
    attributes: { contentType: undefined, writer: undefined, s3Headers: undefined },
  };
  const row = { fileId: 'f_1', name, createdAt: 1, latest, versions: version, chunks: version, bytes: 0 };
  await kv.txn({
    success: [
      { kind: 'put', key: fileKeys.byName(name), value: encodeFileRow(row) },
      { kind: 'put', key: fileKeys.version('f_1', version), value: encodeVersionRow(latest) },
    ],
  });
  return root.hash;
}

it('lists the versions of a file once, however many were added since the last query', async () => {
  const opened = await open();
  const { kv, content } = opened;
  const roots = [await addVersion(opened, 'open/log', 1)];
  expect(await content.hasAll(roots, 'manifest')).toBe(true);
  for (let version = 2; version <= 50; version++) roots.push(await addVersion(opened, 'open/log', version));
  const range = vi.spyOn(kv, 'range');
  expect(await content.hasAll(roots, 'manifest')).toBe(true);
  expect(range.mock.calls.filter(([{ start }]) => keyText(start).startsWith('file/version/'))).toHaveLength(1);
});

it('finds the versions that a file got while it was moved out of its public namespace', async () => {
  const opened = await open();
  const { kv, content } = opened;
  expect(await content.hasAll([await addVersion(opened, 'open/log', 1)], 'manifest')).toBe(true);
  await kv.txn({ success: [{ kind: 'delete', range: { start: fileKeys.byName('open/log') } }] });
  const second = await addVersion(opened, 'private/log', 2);
  await addVersion(opened, 'open/log', 3);
  expect(await content.hasAll([second], 'manifest')).toBe(true);
});
