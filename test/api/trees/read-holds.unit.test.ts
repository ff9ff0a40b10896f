import { expect, it, onTestFinished } from 'vitest';
import { ReadHolds } from '../../../src/api/trees/read-holds.js';
import { readHoldMilliseconds } from '../../../src/base/held-content.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { makeItem } from '../../support/content/upload-tree.js';
import { openRetained } from '../../support/servers/retained.js';
import { vanishing } from '../../support/stores/vanishing.js';
import { ManualClock } from '../../support/time/manual-clock.js';

async function start(cacheBytes?: number) {
  const clock = new ManualClock();
  const { plain, store, collector } = await openRetained({ clock });
  onTestFinished(() => collector.close());
  const holds = new ReadHolds({ store: plain, retention: store, clock, cacheBytes });
  const put = async (bytes: Uint8Array) => (await plain.write(bytes, { collectable: true })).digest.hash;
  /** Stores a tree of one file, which nothing references. */
  const putTree = async (content: string) => {
    const { item, bytes } = makeItem('a', content);
    await put(bytes!);
    return { kind: 'tree', hash: await put(encodeNode({ kind: 'leaf', items: [item] })) } as const;
  };
  return { clock, plain, holds, putTree, collect: async () => (await collector.collectAll()).blobs };
}

it('keeps only the held tree, and collects it in the background after its last reader', async () => {
  const { clock, plain, holds, putTree, collect } = await start();
  const tree = await putTree('held');
  await putTree('garbage');
  await Promise.all(['a', 'b'].map((id) => holds.take(id, tree, true)));
  expect(await collect()).toBe(2);
  await holds.end('a');
  expect(await collect()).toBe(0);
  await holds.end('b');
  await expect
    .poll(async () => {
      clock.advance(1000);
      return (await plain.usage()).blobs;
    })
    .toBe(0);
});

it.each(['blob', 'manifest', 'tree'] as const)('refuses to hold a %s that is absent', async (kind) => {
  const { holds } = await start();
  const { hash } = digestBlob(Buffer.from('absent'));
  await expect(holds.take('a', { kind, hash }, false)).rejects.toMatchObject({ code: 'not_found' });
});

it('refuses to hold a manifest that vanishes while it is read', async () => {
  const { plain, holds } = await start();
  const { digest } = await plain.write(Buffer.from('manifest'), { collectable: true });
  vanishing(plain);
  await expect(holds.take('a', { kind: 'manifest', hash: digest.hash }, false)).rejects.toMatchObject({
    code: 'not_found',
  });
});

it('ends a hold that is not renewed', async () => {
  const { clock, holds, putTree, collect } = await start();
  const tree = await putTree('held');
  for (let round = 0; round < 2; round++) {
    await holds.take('a', tree, false);
    clock.advance(readHoldMilliseconds - 1);
    expect(await collect()).toBe(0);
  }
  clock.advance(1);
  expect(await collect()).toBe(2);
});

it('does not stop GC for a held tree that has lost its root', async () => {
  const { plain, holds, putTree, collect } = await start();
  const tree = await putTree('held');
  await holds.take('a', tree, true);
  await plain.delete([tree.hash]);
  expect(await collect()).toBe(1);
});

it('lets read-only callers hold half of a cache, and counts a tree once', async () => {
  const { holds, putTree } = await start(20);
  const [first, second] = [await putTree('8 bytes.'), await putTree('8 bytes!')];
  for (const id of ['a', 'a', 'b']) await holds.take(id, first, true);
  await expect(holds.take('c', second, true)).rejects.toMatchObject({ code: 'overloaded' });
  await holds.take('writer', second, false);
  for (const id of ['a', 'b']) await holds.end(id);
  await holds.take('c', second, true);
});

it('limits the number of holds, but still renews them', async () => {
  const { holds, putTree } = await start();
  const tree = await putTree('held');
  for (let id = 0; id < 4096; id++) await holds.take(`${id}`, tree, false);
  await expect(holds.take('more', tree, false)).rejects.toMatchObject({ code: 'overloaded' });
  await holds.take('0', tree, false);
});
