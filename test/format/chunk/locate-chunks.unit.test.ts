import { expect, it, vi } from 'vitest';
import { type BlobHash, hashKey, toDigest, toHash } from '../../../src/base/digest.js';
import {
  type LocatedChunk,
  locateChunks,
  locateChunksNow,
  locatedRowsCountMax,
} from '../../../src/format/chunk/locate-chunks.js';
import { ManifestBuilder } from '../../../src/format/chunk/manifest-builder.js';
import { readBlob } from '../../support/content/converted-blobs.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

async function stored(count: number) {
  const [random, store] = [seededRandom(count), new MemoryStore()];
  const builder = new ManifestBuilder(store);
  const chunks: LocatedChunk[] = [];
  for (let offset = 0; chunks.length < count;) {
    const digest = toDigest(toHash(random.bytes(32)), 1 + (chunks.length % 3));
    await builder.add({ digest, sha256: random.bytes(32) });
    chunks.push({ digest, offset });
    offset += digest.size;
  }
  return { store, chunks, manifest: await builder.finish() };
}

it('finds the chunks at every offset, and reads each node of a long manifest once', async () => {
  const { store, chunks, manifest } = await stored(600);
  const open = vi.spyOn(store, 'open');
  for (let start = 0; start < manifest.bytes; start++) {
    const end = start + 1 + (start % 5);
    const want = chunks.filter(({ offset, digest }) => offset < end && offset + digest.size > start);
    expect(await locateChunks(store, manifest, { start, end })).toEqual(want);
  }
  expect(open).toHaveBeenCalledTimes(3);
  expect(await locateChunks(store, manifest, { start: 2, end: 2 })).toEqual([]);
});

it('gives up on a range with too many chunks', async () => {
  const { store, manifest } = await stored(locatedRowsCountMax + 1);
  expect(await locateChunks(store, manifest, { start: 1, end: manifest.bytes })).toHaveLength(locatedRowsCountMax);
  expect(await locateChunks(store, manifest, { start: 0, end: manifest.bytes })).toBeUndefined();
});

it('reports a root of another size, and a missing one', async () => {
  const { store, manifest } = await stored(3);
  const range = { start: 0, end: 1 };
  await expect(locateChunks(store, { ...manifest, bytes: 7 }, range)).rejects.toMatchObject({ code: 'corrupt' });
  await expect(locateChunks(new MemoryStore(), manifest, range)).rejects.toMatchObject({ code: 'corrupt' });
});

it('finds chunks in several leaves synchronously, if the store reads the nodes so', async () => {
  const { store, chunks, manifest } = await stored(1100);
  const nodes = new Map<string, Uint8Array>();
  for (const { hash } of await store.list({ limit: 10 })) nodes.set(hashKey(hash), (await readBlob(store, hash))!);
  const readNow = (hash: BlobHash, target: Uint8Array) => {
    const node = nodes.get(hashKey(hash))!;
    target.set(node);
    return node.length;
  };
  const range = { start: chunks[500]!.offset, end: chunks[700]!.offset };
  expect(locateChunksNow({}, manifest, range)).toBeUndefined();
  expect(locateChunksNow({ readNow }, manifest, range)).toEqual(chunks.slice(500, 700));
  expect(locateChunksNow({}, manifest, range)).toEqual(chunks.slice(500, 700));
});
