import { describe, expect, it } from 'vitest';
import { emptyDigest, hashHex, toDigest } from '../../../src/base/digest.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { buildTree, type TreeRoot } from '../../../src/format/tree/build-tree.js';
import type { TreeItem } from '../../../src/format/tree/tree-item.js';
import { decodeNode } from '../../../src/format/tree/tree-node.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { digestBlob, hashBytes } from '../../../src/lib/blake3/hasher.js';
import {
  all,
  emptyDirectory,
  file,
  fileSize,
  link,
  NodeShelf,
  projectItems,
  randomItem,
  randomItems,
  sorted,
  sum,
} from '../../support/content/trees.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../support/simulation/random.js';

async function read(shelf: NodeShelf, root: TreeRoot): Promise<TreeItem[]> {
  return all((await TreeReader.open(shelf.source, root.digest.hash)).items());
}

/** Nodes in `after` that are not in `before`. */
function newNodes(before: NodeShelf, after: NodeShelf): Uint8Array[] {
  return [...after.nodes].filter(([hex]) => !before.nodes.has(hex)).map(([, bytes]) => bytes);
}

describe('buildTree', () => {
  it('builds the empty blob from no entries', async () => {
    const shelf = new NodeShelf();
    expect(await shelf.build([])).toEqual({ digest: emptyDigest, itemCount: 0, fileBytes: 0 });
    expect(shelf.stored).toEqual([emptyDigest]);
  });

  it('builds one leaf from a few entries', async () => {
    const shelf = new NodeShelf();
    const root = await shelf.build([file('a', 'x'), file('b', 'yy'), emptyDirectory('c')]);
    expect(root).toEqual({ digest: shelf.stored[0], itemCount: 3, fileBytes: 3 });
    expect(shelf.stored.length).toBe(1);
  });

  it('accepts async entries, and awaits the store', async () => {
    const items = projectItems(500);
    async function* later() {
      yield* items;
    }
    const events: string[] = [];
    const root = await buildTree(later(), async (node) => {
      events.push(`begin ${hashHex(node.hash)}`);
      await Promise.resolve();
      events.push(`end ${hashHex(node.hash)}`);
    });
    expect(root).toEqual(await new NodeShelf().build(items));
    expect(events.length).toBeGreaterThan(10);
    for (let i = 0; i < events.length; i += 2) expect(events[i + 1]).toBe(events[i]!.replace('begin', 'end'));
  });

  it('emits nodes after their children and within the size limit, the root last', async () => {
    const shelf = new NodeShelf();
    const root = await shelf.build(projectItems(5000));
    const seen = new Set<string>();
    for (const digest of shelf.stored) {
      const bytes = shelf.nodes.get(hashHex(digest.hash))!;
      expect(digest).toEqual(digestBlob(bytes));
      expect(bytes.length).toBeLessThanOrEqual(protocolLimits.treeNodeBytesMax);
      const node = decodeNode(bytes);
      if (node.kind === 'branch') for (const part of node.parts) expect(seen).toContain(hashHex(part.node.hash));
      seen.add(hashHex(digest.hash));
    }
    expect(shelf.stored.at(-1)).toEqual(root.digest);
  });

  it.each([
    { what: 'an invalid entry', items: [file('a'), file('../b')] },
    { what: 'a link that leads out', items: [link('a', '..')] },
    { what: 'entries out of order', items: [file('b'), file('a')] },
    { what: 'a path twice', items: [file('a'), file('a')] },
    { what: 'an entry below a file', items: [file('a'), file('a-b'), file('a/b')] },
  ])('refuses $what', async ({ items }) => {
    await expect(new NodeShelf().build(items)).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('refuses a total size that overflows', async () => {
    const huge = (path: string): TreeItem => ({ ...file(path), digest: toDigest(emptyDigest.hash, 2 ** 53 - 1) });
    await expect(new NodeShelf().build([huge('a'), huge('b')])).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('propagates errors of the store', async () => {
    const failure = new Error('no');
    await expect(buildTree(projectItems(100), () => Promise.reject(failure))).rejects.toBe(failure);
  });

  it('keeps nodes of long paths and targets within the limit, and shrinks from level to level', async () => {
    const long = (i: number) => `${'d'.repeat(250)}/`.repeat(15) + String(i).padStart(6, '0');
    const items = Array.from({ length: 2000 }, (_, i) => link(long(i), 'x'.repeat(4096)));
    const shelf = new NodeShelf();
    const root = await shelf.build(items);
    for (const { size } of shelf.stored) expect(size).toBeLessThanOrEqual(protocolLimits.treeNodeBytesMax);
    expect(shelf.stored.length).toBeLessThan(500);
    expect(await read(shelf, root)).toEqual(items);
  });

  it('gives branches at least two children even if every path is crafted to start a node', async () => {
    const items: TreeItem[] = [];
    for (let i = 0; items.length < 300; i++) {
      const hash = hashBytes(new TextEncoder().encode(`n${i}`));
      if ((hash[0]! & 31) === 0 && (hash[1]! & 31) === 0) items.push(emptyDirectory(`n${i}`));
    }
    const shelf = new NodeShelf();
    const root = await shelf.build(sorted(items));
    // 300 leaves of one entry, 150 branches over them, and the levels above.
    expect(shelf.stored.length).toBeGreaterThan(450);
    expect(shelf.stored.length).toBeLessThan(470);
    expect(await read(shelf, root)).toEqual(sorted(items));
  });

  itRandom('reads back random trees', 8, async (random) => {
    const items = randomItems(random, random.below(2 ** random.between(1, 11)));
    const shelf = new NodeShelf();
    const root = await shelf.build(items);
    expect(root.itemCount).toBe(items.length);
    expect(root.fileBytes).toBe(sum(items.map(fileSize)));
    expect(await read(shelf, root)).toEqual(items);
  });

  itRandom('reads back a large tree', 1, async (random) => {
    const items = randomItems(random, 15_000);
    const shelf = new NodeShelf();
    const root = await shelf.build(items);
    const back = await read(shelf, root);
    expect(back.length).toBe(items.length);
    // Compare one by one: printing a diff of the whole list would take minutes.
    for (const [i, item] of items.entries()) if (!same(item, back[i]!)) expect(back[i]).toEqual(item);
  });
});

function same(a: TreeItem, b: TreeItem): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

describe('a tree that changes', () => {
  itRandom('is independent of its history', 1, async (random) => {
    const items = new Map(randomItems(random, 1500).map((item) => [item.path, item]));
    const shelf = new NodeShelf();
    let root = await shelf.build(sorted(items.values()));
    const first = root;
    // The root depends only on the entries, and only nodes near a change are new.
    const undo: [string, TreeItem][] = [];
    for (let step = 0; step < 10; step++) {
      const path = random.pick([...items.keys()]);
      undo.push([path, items.get(path)!]);
      items.delete(path);
      const next = new NodeShelf();
      root = await next.build(sorted(items.values()));
      expect(newNodes(shelf, next).length).toBeLessThan(12);
      for (const [hex, bytes] of next.nodes) shelf.nodes.set(hex, bytes);
      expect(await read(shelf, root)).toEqual(sorted(items.values()));
    }
    for (const [path, item] of shuffled(random, undo)) items.set(path, item);
    expect(await new NodeShelf().build(sorted(items.values()))).toEqual(first);
  });

  itRandom('keeps its node boundaries when a file changes', 1, async (random) => {
    const items = randomItems(random, 3000);
    const before = new NodeShelf();
    await before.build(items);
    for (let change = 0; change < 10; change++) {
      const i = random.below(items.length);
      const changed = randomItem(random, items[i]!.path);
      if (changed.kind !== 'file') continue;
      const after = new NodeShelf();
      await after.build(items.with(i, changed));
      expect(after.stored.length).toBe(before.stored.length);
      expect(newNodes(before, after).length).toBeLessThanOrEqual(5);
    }
  });

  it('of 20,000 files writes a few kilobytes when one changes', async () => {
    const random = seededRandom(1);
    const items = projectItems(20_000);
    const before = new NodeShelf();
    await before.build(items);
    const costs: { nodes: number; bytes: number }[] = [];
    for (let round = 0; round < 3; round++) {
      const i = random.below(items.length);
      const after = new NodeShelf();
      await after.build(items.with(i, file(items[i]!.path, `changed ${round}`)));
      const nodes = newNodes(before, after);
      costs.push({ nodes: nodes.length, bytes: sum(nodes.map((bytes) => bytes.length)) });
    }
    for (const { nodes } of costs) expect(nodes).toBeLessThanOrEqual(4);
    // An unlucky file has large nodes all the way up, but few files are unlucky.
    expect(costs.map(({ bytes }) => bytes).sort((a, b) => a - b)[costs.length >> 1]).toBeLessThan(40_000);
    for (const { bytes } of costs) expect(bytes).toBeLessThan(100_000);
  });
});

function shuffled<T>(random: SeededRandom, values: readonly T[]): T[] {
  return values
    .map((value) => ({ value, rank: random.below(2 ** 32) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ value }) => value);
}
