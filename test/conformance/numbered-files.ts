// The conformance suite for numbered files on any metadata engine, checked against a list of blocks per version.

import { describe, expect, it } from 'vitest';
import type { KvStore } from '../../src/meta/kv.js';
import { blockIndexEnd } from '../../src/names/block/block-tree.js';
import type { NumberedFiles } from '../../src/names/block/numbered-files.js';
import { openRetained } from '../support/servers/retained.js';
import { itRandom } from '../support/simulation/it-random.js';

const bytesOf = (text: string) => Buffer.from(text);

async function openOver(kv: KvStore) {
  const retained = await openRetained({ kv });
  const { plain, numbered: files } = retained;
  const textOf = async (ino: bigint, version?: number, start = 0, end?: number) => {
    const found = await files.find(ino, version);
    const texts: string[] = [];
    for await (const { block } of files.slots(found, start, end ?? found.end)) {
      const handle = block && (await plain.open(block.blob));
      texts.push(handle ? Buffer.from(await handle.read({ start: 0, end: block!.bytes })).toString() : '-');
    }
    return texts.join(' ');
  };
  return { ...retained, files, textOf };
}

const appendAll = async (files: NumberedFiles, ino: bigint, texts: readonly string[]) => {
  const added = files.newBlocks(ino);
  const blocks = await Promise.all(texts.map((text) => added.add(bytesOf(text))));
  return files.append(ino, blocks, added).finally(added.release);
};

/** `openKv` opens empty metadata. Slow engines get a quarter of the repetitions. */
export function numberedFilesSuite(name: string, openKv: () => Promise<KvStore>, isSlow = false): void {
  const open = async () => openOver(await openKv());
  describe(`a numbered file over ${name}`, () => tests(open, isSlow ? 1 : 4));
}

function tests(open: () => ReturnType<typeof openOver>, rounds: number): void {
  it('has an immutable version for each write', async () => {
    const { files, textOf } = await open();
    expect(await files.write(7n, undefined, bytesOf('a'))).toBe(0);
    expect(await appendAll(files, 7n, ['b', 'c'])).toBe(1);
    expect(await files.write(7n, 1, bytesOf('B'))).toBe(1);
    expect(await files.write(7n, 5, bytesOf('f'))).toBe(5);
    expect((await files.truncate(7n, 2)).tree).toMatchObject({ blockCount: 2, bytes: 2 });
    await files.truncate(7n, 4);
    expect(await files.write(7n, undefined, bytesOf('e'))).toBe(4);
    const versions = ['a', 'a b c', 'a B c', 'a B c - - f', 'a B', 'a B - -', 'a B - - e'];
    for (const [at, text] of versions.entries()) expect(await textOf(7n, at + 1)).toBe(text);
    expect(await textOf(7n, undefined, 1, 3)).toBe('B -');
  });

  it.each([undefined, 0, 8, 1.5])('without a version %s is not found', async (version) => {
    const { files } = await open();
    if (version !== undefined) await files.write(1n, 0, bytesOf('a'));
    await expect(files.find(1n, version)).rejects.toMatchObject({ code: 'not_found' });
    await expect(files.truncate(2n, 0)).rejects.toMatchObject({ code: 'not_found' });
  });

  it('accepts blocks up to the last index', async () => {
    const { files, textOf } = await open();
    await files.write(1n, 0, bytesOf('first'));
    await files.write(1n, blockIndexEnd - 1, bytesOf('last'));
    expect(await textOf(1n, undefined, blockIndexEnd - 2)).toBe('- last');
    expect(await textOf(1n, undefined, 0, 2)).toBe('first -');
    for (const index of [undefined, blockIndexEnd]) {
      await expect(files.write(1n, index, bytesOf('a'))).rejects.toMatchObject({ code: 'out_of_range' });
    }
  });

  it('loses no concurrent write', async () => {
    const { files, textOf } = await open();
    const texts = Array.from({ length: 25 * rounds }, (_, i) => `${i}`);
    const slots = await Promise.all(texts.map((text) => files.write(1n, undefined, bytesOf(text))));
    const byPlace = slots.map((place, i) => [place, texts[i]!] as const).sort(([a], [b]) => a - b);
    expect(byPlace.map(([place]) => place)).toEqual(texts.map((_, i) => i));
    expect(await textOf(1n)).toBe(byPlace.map(([, text]) => text).join(' '));
    expect((await files.find(1n)).version).toBe(texts.length);
  });

  it('frees the blobs that only removed versions referenced', async () => {
    const { files, plain, collector, textOf, usage } = await open();
    for (const text of ['a', 'bb', 'ccc']) await files.write(1n, 0, bytesOf(text));
    await files.write(1n, 1, bytesOf('d'));
    expect((await usage.measure()).names).toMatchObject([{ kind: 'blocks', name: '1' }]);
    await collector.collectAll();
    expect(await textOf(1n, 1)).toBe('a');
    const pruned = await files.prune(1n, { last: 1 });
    expect(pruned.map(({ version }) => version)).toEqual([3, 2, 1]);
    await collector.collectAll();
    // Two blocks and a node.
    expect((await plain.usage()).blobs).toBe(3);
    expect(await textOf(1n)).toBe('ccc d');
    expect((await files.versions(1n, { limit: 9 })).map(({ version }) => version)).toEqual([4]);
  });

  itRandom('matches a model of its writes', rounds, async (random) => {
    const { files, textOf, collector } = await open();
    const versions: (string | undefined)[][] = [];
    // Indexes near node boundaries, and one far away.
    const pickPlace = () => random.pick([0, 1, 62, 63, 64, 65, 130, 4095, 4096, 4097, random.below(5000)]);
    for (let step = 0; step < 60; step++) {
      const now = [...(versions.at(-1) ?? [])];
      const text = `${random.below(10)}`;
      const choice = now.length === 0 ? 0 : random.below(4);
      if (choice === 0) {
        now.push(text);
        await files.write(1n, undefined, bytesOf(text));
      } else if (choice === 1) {
        const place = pickPlace();
        while (now.length <= place) now.push(undefined);
        now[place] = text;
        await files.write(1n, place, bytesOf(text));
      } else if (choice === 2) {
        const texts = Array.from({ length: random.between(1, 200) }, () => `${random.below(10)}`);
        now.push(...texts);
        await appendAll(files, 1n, texts);
      } else {
        const end = random.chance(0.5) ? pickPlace() : random.below(now.length + 3);
        now.length = Math.min(now.length, end);
        while (now.length < end) now.push(undefined);
        await files.truncate(1n, end);
      }
      versions.push(now);
    }
    await collector.collectAll();
    for (let round = 0; round < 10; round++) {
      const version = random.between(1, versions.length);
      const want = versions[version - 1]!;
      const start = random.below(want.length + 1);
      const end = random.between(start, want.length);
      const texts = want.slice(start, end).map((text) => text ?? '-');
      expect(await textOf(1n, version, start, end)).toBe(texts.join(' '));
    }
  });
}
