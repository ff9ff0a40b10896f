// Checks the TypeScript code against the cases that the Go and Python clients also reproduce.

import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { listChunks } from '../../src/format/delta/chunk-list.js';
import type { TreeItem } from '../../src/format/tree/tree-item.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { emptyDirectory, link, NodeShelf, sorted } from '../support/content/trees.js';
import { readProjectFile } from '../support/runner/source-tree.js';

interface Entry {
  path: string;
  count?: number;
  size?: number;
  executable?: boolean;
  readonly?: boolean;
  target?: string;
  targetRepeat?: number;
  directory?: boolean;
}

const cases: {
  digests: { seed: string; size: number; digest: string }[];
  chunks: { seed: string; size: number; averageBytes: number; lengths: number[] }[];
  trees: { name: string; entries: Entry[]; nodeCount: number; digest: string }[];
} = JSON.parse(readProjectFile('sdk/content-cases.json'));

function generate(seed: string, size: number): Uint8Array {
  const bytes = Buffer.alloc(size);
  for (let at = 0; seed !== '' && at < size; at += 32) {
    const block = createHash('sha256').update(`${seed}:${at / 32}`);
    block.digest().copy(bytes, at);
  }
  return bytes;
}

function itemsOf({ count = 1, size = 0, executable = false, readonly = false, ...entry }: Entry): TreeItem[] {
  return Array.from({ length: count }, (_, i) => {
    const path = entry.path.replace('#', String(i));
    if (entry.directory) return emptyDirectory(path);
    if (entry.target) return link(path, entry.target.repeat(entry.targetRepeat ?? 1));
    return { kind: 'file', path, digest: digestBlob(generate(path, size)), executable, readonly };
  });
}

it.each(cases.digests)('hashes $size bytes', ({ seed, size, digest }) => {
  expect(formatHash(digestBlob(generate(seed, size)).hash)).toBe(digest);
});

it.each(cases.chunks)('chunks $size bytes at $averageBytes', async ({ seed, size, averageBytes, lengths }) => {
  const list = await listChunks([generate(seed, size)], { averageBytes });
  expect(Array.from({ length: list.count }, (_, i) => list.lengthOf(i))).toEqual(lengths);
});

it.each(cases.trees)('builds the tree $name', async ({ entries, nodeCount, digest }) => {
  const shelf = new NodeShelf();
  const root = await shelf.build(sorted(entries.flatMap(itemsOf)));
  expect([formatHash(root.digest.hash), shelf.stored.length]).toEqual([digest, nodeCount]);
});
