import { expect, it } from 'vitest';
import { type Digest, hashKey } from '../../../src/base/digest.js';
import { IgnorePatterns } from '../../../src/base/names/ignore-patterns.js';
import { digestBlob } from '../../../src/client/client.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { refuseExcludedEntries } from '../../../src/format/tree/excluded-entries.js';
import type { TreeItem } from '../../../src/format/tree/tree-item.js';

it('reads the nodes of the change, and not those of the tree', async () => {
  const blobs = new Map<string, Uint8Array>();
  const store = ({ hash }: Digest, bytes: Uint8Array) => void blobs.set(hashKey(hash), bytes);
  const text = Buffer.from('.env\n');
  const digest = digestBlob(text);
  store(digest, text);
  const paths = ['.cairnignore', ...Array.from({ length: 50_000 }, (_, i) => `${i % 500}/${i}`)];
  const treeWith = async (...added: string[]) => {
    const items = [...paths, ...added].sort().map((path): TreeItem => {
      return { kind: 'file', path, digest, executable: false, readonly: false };
    });
    return (await buildTree(items, store)).digest.hash;
  };
  const latest = { name: 'sales', tree: await treeWith() };
  const nodeCount = blobs.size;
  let readCount = 0;
  const check = async (added: string) =>
    refuseExcludedEntries(
      async (hash) => {
        readCount++;
        return blobs.get(hashKey(hash));
      },
      async ({ hash }) => blobs.get(hashKey(hash)),
      latest,
      { tree: await treeWith(added), path: '', patterns: [], mayRead: true },
    );
  await check('250/new');
  expect(readCount).toBeLessThan(Math.min(20, nodeCount / 2));
  await expect(check('250/.env')).rejects.toMatchObject({ reason: 'excluded_entry' });
});

it('finishes a pattern that would take a regular expression for ever', () => {
  const { decide } = new IgnorePatterns([`${'*a'.repeat(50)}*[b]`, `${'**/a/'.repeat(50)}[b]`, '['.repeat(100_000)]);
  expect([decide('a'.repeat(250), false), decide(`${'a/'.repeat(500)}c`, false)]).toEqual([undefined, undefined]);
});

it('finishes a list of paths that is too long to test each against all', () => {
  const paths = Array.from({ length: 200_000 }, (_, i) => `samples/${i}.csv`);
  const { decide } = new IgnorePatterns(paths);
  expect(paths.every((path) => decide(path, false) && decide(`other/${path}`, false) === undefined)).toBe(true);
});
