// Trees of collectable blobs: GC promptly deletes exactly the blobs that only removed versions referenced.

import { describe, expect, it, vi } from 'vitest';
import { type BlobHash, hashKey } from '../../../src/base/digest.js';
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

describe('a pruned version', () => {
  /** A name whose versions each differ from the one before in a few files. Blobs are freed only by incremental runs. */
  async function editedTree(filesCount: number) {
    const clock = new ManualClock();
    const machine = await openRetained({ clock });
    const contents = Array.from({ length: filesCount }, (_, index) => `content ${index}`);
    const versions = new Map<number, BlobHash[]>();
    const edit = async (changes: Readonly<Record<number, string>> = {}) => {
      const hashes = await sync(machine, 'data', Object.assign(contents, changes));
      versions.set((await machine.names.find('data')).version, hashes);
    };
    /** Waits until the store has exactly the blobs of the versions that are left. */
    const expectCollected = async () => {
      const left = await machine.names.versions('data', { limit: 100 });
      const wanted = [...new Set(left.flatMap(({ version }) => versions.get(version)!).map(hashKey))].sort();
      const countAfterDelay = async () => {
        clock.advance(gcDelayMilliseconds);
        return (await machine.plain.usage()).blobs;
      };
      await expect.poll(countAfterDelay, { interval: 1, timeout: 20_000 }).toBeLessThanOrEqual(wanted.length);
      expect((await machine.plain.list({ limit: 100_000 })).map(({ hash }) => hashKey(hash)).sort()).toEqual(wanted);
    };
    await edit();
    return { ...machine, contents, versions, edit, expectCollected };
  }

  it('makes GC read only the nodes that have changed', async () => {
    const { names, plain, reachability, store, edit, expectCollected } = await editedTree(3000);
    const opening = vi.spyOn(plain, 'open');
    const readsCounts: number[] = [];
    for (let step = 0; step < 5; step++) {
      await edit({ [500 * step]: `edit ${step}` });
      opening.mockClear();
      await names.prune('data', { last: 1 });
      await expectCollected();
      for (const groups of reachability.staleGroups()) await store.runExclusive(() => reachability.refresh(groups));
      readsCounts.push(opening.mock.calls.length);
    }
    // The first run marks the tree, and the second one records its graph. The tree has about 100 nodes, in three levels.
    expect(readsCounts[1]).toBeGreaterThan(80);
    expect(Math.max(...readsCounts.slice(2))).toBeLessThanOrEqual(12);
  });

  it('keeps a node that a file of another version has as its content, but not the files of that node', async () => {
    const { names, plain, store, holds, versions, edit, expectCollected } = await editedTree(300);
    for (const step of [1, 2, 3]) {
      await edit({ 7: `edit ${step}` });
      await names.prune('data', { last: 1 });
      await expectCollected();
    }
    const [oldRoot, oldFile] = [versions.get(4)!.at(-1)!, versions.get(4)![7]!];
    await edit({ 7: 'last edit' });
    const digest = (await plain.stat([oldRoot]))[0]!;
    const item = { kind: 'file', path: 'copy', executable: false, readonly: false } as const;
    const release = holds.begin();
    const { digest: root } = await buildTree(
      [{ ...item, digest: { hash: oldRoot, size: digest.size } as FileItem['digest'] }],
      async (_digest, node) => void (await store.write(node.slice(), { collectable: true })),
    );
    await names.set({ name: 'data', tree: root.hash, host: '', itemCount: 1, fileBytes: 0 }, async () => {});
    release();
    versions.set(6, [root.hash, oldRoot]);
    await names.remove('data@4');
    await expectCollected();
    expect((await plain.stat([oldRoot, oldFile])).map(Boolean)).toEqual([true, false]);
  });

  itRandom('frees exactly the blobs that no other version or path has', 3, async (random) => {
    const { names, contents, edit, expectCollected } = await editedTree(300);
    const formerContents: string[] = [];
    for (let step = 0; step < 30; step++) {
      for (let count = random.between(1, 3); count > 0; count--) {
        const at = random.below(contents.length + 1) % random.pick([8, contents.length + 1]);
        formerContents.push(contents[at] ?? 'first');
        await edit({ [at]: random.pick([`edit ${step}`, random.pick(contents), random.pick(formerContents)]) });
      }
      const left = await names.versions('data', { limit: 100 });
      if (left.length > 1 && random.chance(0.5)) await names.remove(`data@${random.pick(left).version}`);
      else await names.prune('data', { last: random.between(1, 4) });
      if (random.chance(0.7)) await expectCollected();
    }
    await expectCollected();
  });
});
