// The limits of `PublicContent`. test/e2e/access-matrix.strangers.system.test.ts has its rule.

import { expect, it } from 'vitest';
import { systemRandom } from '../../../src/base/random.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import {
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
  return { store, clock, content: new PublicContent({ kv, store, clock, catalog, random: systemRandom }) };
}

it('finds the blobs below a repaired node when its marks have expired', async () => {
  const { store, clock, content } = await open();
  expect(await content.hasAll([blob], 'blob')).toBe(false);
  await store.write(node);
  clock.pass(publicMarksMillisecondsMax);
  expect(await content.hasAll([blob], 'blob')).toBe(true);
});

it('refuses a query while too many blobs wait, and admits it afterwards', async () => {
  const { content } = await open();
  const waiting = content.hasAll(Array(waitingBlobsCountMax - 1).fill(blob), 'blob');
  await expect(content.hasAll([blob], 'blob')).rejects.toMatchObject({ code: 'overloaded' });
  await waiting;
  expect(await content.hasAll([blob], 'blob')).toBe(false);
});
