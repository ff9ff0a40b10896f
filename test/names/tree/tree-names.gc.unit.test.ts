// Trees of collectable blobs: GC promptly deletes exactly the blobs that only removed versions referenced.

import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import type { FileItem } from '../../../src/format/tree/tree-item.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { gcDelayMilliseconds } from '../../../src/store/gc/collector.js';
import { openRetained } from '../../support/servers/retained.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const clock = new ManualClock();
type Machine = Awaited<ReturnType<typeof openRetained>>;

/** The blobs of a tree of files with these contents, the root last. */
async function blobsOf(contents: readonly string[]): Promise<Uint8Array[]> {
  const files = contents.map((content) => Buffer.from(content));
  const items = files.map((bytes, index): FileItem => {
    const path = String(index).padStart(5, '0');
    return { kind: 'file', path, digest: digestBlob(bytes), executable: false, readonly: false };
  });
  const nodes: Uint8Array[] = [];
  await buildTree(items, (_digest, node) => void nodes.push(node.slice()));
  return [...files, ...nodes];
}

/** Finds the missing blobs, uploads them and names the tree, like a client. Returns the hashes of all its blobs. */
async function sync(
  { store, names, holds }: Machine,
  name: string,
  contents: readonly string[],
  pause = async () => {},
) {
  const release = holds.begin();
  const blobs = (await blobsOf(contents)).map((bytes) => ({ digest: digestBlob(bytes), bytes }));
  const hashes = blobs.map(({ digest }) => digest.hash);
  const stats = await store.stat(hashes, { intent: 'hold' });
  await pause();
  const results = await store.writeMany(
    blobs.filter((_, index) => stats[index] === undefined),
    { collectable: true },
  );
  expect(results.filter((result) => result instanceof Error)).toEqual([]);
  await pause();
  const tree = hashes.at(-1)!;
  await names.set({ name, tree, host: '', itemCount: contents.length, fileBytes: 0 }, () => expectAll(store, hashes));
  release();
  return hashes;
}

async function expectAll(store: Machine['store'], hashes: readonly BlobHash[]): Promise<void> {
  expect((await store.stat(hashes)).filter((stat) => stat === undefined)).toEqual([]);
}

const many = Array.from({ length: 30 }, (_, index) => `content ${index}`);

it('promptly deletes the blobs that only a removed name referenced', async () => {
  const machine = await openRetained({ clock });
  const { store, names, plain } = machine;
  const itself = await store.write(Buffer.from(many[0]!));
  await sync(machine, 'first', many.slice(0, 20));
  const before = await plain.usage();
  const second = await sync(machine, 'second', many.slice(10));
  await names.remove('first');
  clock.advance(gcDelayMilliseconds);
  // Ten files, one of which is also a standalone blob, and the root.
  await expect.poll(async () => (await plain.usage()).blobs).toBe(before.blobs + 11 - 10);
  await expectAll(store, [...second, itself.digest.hash]);
  await names.remove('second');
  // The first collection may still be running, and then needs the clock to advance further.
  const listAfterDelay = () => {
    clock.advance(gcDelayMilliseconds);
    return plain.list({ limit: 100 });
  };
  await expect.poll(listAfterDelay).toEqual([itself.digest]);
});

it.each<[string, (names: Machine['names']) => Promise<unknown>]>([
  ['one version', (names) => names.remove('docs@1')],
  ['old versions by rule', (names) => names.prune('docs', { last: 1 })],
])('deletes the blobs that %s referenced', async (_, remove) => {
  const machine = await openRetained({ clock });
  const { names, plain } = machine;
  await sync(machine, 'docs', many.slice(0, 20));
  const latest = await sync(machine, 'docs', many.slice(10));
  await remove(names);
  clock.advance(gcDelayMilliseconds);
  await expect.poll(async () => (await plain.usage()).blobs).toBe(latest.length);
});

it('later deletes the blobs that a sync held but did not reference', async () => {
  const machine = await openRetained({ clock });
  const { store, names, plain, holds, collector } = machine;
  const hashes = await sync(machine, 'docs', many);
  const release = holds.begin();
  await store.stat(hashes, { intent: 'hold' });
  await names.remove('docs');
  await collector.collectAll();
  await expectAll(store, hashes);
  release();
  clock.advance(gcDelayMilliseconds);
  await expect.poll(() => plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

itRandom(
  'loses nothing, and collects all garbage, while trees that share blobs are added and removed',
  5,
  async (random) => {
    const machine = await openRetained();
    const { store, names, collector, plain } = machine;
    const named = new Map<string, BlobHash[]>();
    let isOver = false;
    const pause = async () => {
      for (let turns = random.between(1, 20); turns > 0; turns--) await new Promise((resolve) => setImmediate(resolve));
    };
    const collecting = (async () => {
      for (; !isOver; await pause()) await collector.collectAll();
    })();
    const client = async (name: string) => {
      for (let step = 0; step < 10; step++) {
        const contents = many.filter(() => random.chance(0.3));
        named.set(name, await sync(machine, name, contents.length > 0 ? contents : many, pause));
        await pause();
        if (!random.chance(0.5)) continue;
        named.delete(name);
        await names.remove(name);
      }
    };
    await Promise.all(['a', 'b', 'c'].map(client)).finally(() => {
      isOver = true;
    });
    await collecting;
    await expectAll(store, [...named.values()].flat());
    for (const name of named.keys()) await names.remove(name);
    await collector.collectAll();
    expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
  },
);
