// Pins protect blobs from deletion and GC.

import { expect, it } from 'vitest';
import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import type { Pin } from '../../../src/names/pin/pin-rows.js';
import { file } from '../../support/content/trees.js';
import { openRetained } from '../../support/servers/retained.js';
import { seededRandom } from '../../support/simulation/random.js';

const present = async () => {};
const hashOf = (text: string) => hashBytes(Buffer.from(text));

it('keeps a file that is deleted, until the pin is removed', async () => {
  const { plain, files, pins, collector } = await openRetained();
  const { fileId, manifest } = await files.upload('film', seededRandom(1).bytes(20_000));
  const stored = await plain.usage();
  await pins.add({ name: 'release', blob: manifest, kind: 'file' }, present);
  await files.delete(fileId);
  await collector.collectAll();
  expect(await plain.usage()).toEqual(stored);
  await pins.remove('release', manifest);
  await collector.collectAll();
  expect(await plain.usage()).toEqual({ blobs: 0, bytes: 0 });
});

it('keeps a blob, and a tree with its files, from being deleted', async () => {
  const { store, pins } = await openRetained();
  const nodes: Promise<unknown>[] = [];
  const { digest } = await buildTree([file('a', 'in the tree')], (_, bytes) => void nodes.push(store.write(bytes)));
  await Promise.all([...nodes, ...['in the tree', 'alone', 'loose'].map((text) => store.write(Buffer.from(text)))]);
  await pins.add({ name: 'release', blob: digest.hash, kind: 'tree' }, present);
  await pins.add({ name: 'release', blob: hashOf('alone'), kind: 'blob' }, present);
  const remove = (hash: BlobHash) => store.delete([hash]);
  for (const hash of [digest.hash, hashOf('in the tree'), hashOf('alone')]) {
    const message = expect.stringContaining('referenced by the pin "release"');
    await expect(remove(hash)).rejects.toMatchObject({ code: 'failed_precondition', message });
  }
  expect(await remove(hashOf('loose'))).toEqual([true]);
  await pins.remove('release');
  expect(await remove(hashOf('in the tree'))).toEqual([true]);
});

it('lists pins in order, page by page, and removes those of one name', async () => {
  const { pins } = await openRetained();
  const wanted: string[] = [];
  for (const name of ['ab', 'a', 'b']) {
    for (const text of ['1', '2', '3']) {
      await pins.add({ name, blob: hashOf(text), kind: 'blob' }, present);
      wanted.push(`${name} ${hashHex(hashOf(text))}`);
    }
  }
  const listed: string[] = [];
  let page: Pin[] = [];
  do {
    page = await pins.list({ after: page.at(-1), limit: 2 });
    listed.push(...page.map(({ name, blob }) => `${name} ${hashHex(blob)}`));
  } while (page.length > 0);
  expect(listed).toEqual(wanted.sort());
  expect([await pins.count(undefined), await pins.count('a')]).toEqual([9, 3]);
  await pins.remove('a');
  expect([await pins.count(undefined), await pins.count('a')]).toEqual([6, 0]);
  await expect(pins.remove('a')).rejects.toMatchObject({ code: 'not_found' });
  await expect(pins.remove('b', hashOf('4'))).rejects.toMatchObject({ code: 'not_found' });
});

it('adds pins idempotently, and rejects a pin of missing blobs', async () => {
  const { pins } = await openRetained();
  const pin = { name: 'a', blob: hashOf('1'), kind: 'blob' } as const;
  const added = await pins.add(pin, present);
  expect(await pins.add(pin, present)).toEqual(added);
  const missing = async () => {
    throw new Error('missing');
  };
  await expect(pins.add({ ...pin, name: 'b' }, missing)).rejects.toThrow('missing');
  await expect(pins.add({ ...pin, name: './a' }, present)).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await pins.count(undefined)).toBe(1);
});
