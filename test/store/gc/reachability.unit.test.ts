// Compares `Reachability` with a brute-force scan. Each root is a row of concatenated hashes.

import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { type BlobHash, hashKey } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { Reachability } from '../../../src/store/gc/reachability.js';
import type { RootKind } from '../../../src/store/gc/root.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { blobs, hashesIn, TestRoots } from './test-roots.js';

async function begin() {
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const kinds = [new TestRoots('file/'), new TestRoots('tree/')] as const;
  const put = (key: string, ...reachability: number[]) =>
    kv.txn({
      success: [{ kind: 'put', key: textKey(key), value: Buffer.concat(reachability.map((blob) => blobs[blob]!)) }],
    });
  const remove = (key: string) => kv.txn({ success: [{ kind: 'delete', range: { start: textKey(key) } }] });
  return { kv, kinds, put, remove, reachability: new Reachability({ kv, clock: systemClock, kinds }) };
}

/** The root that references each blob, in order. */
async function namesOf(reachability: Reachability, wanted: readonly BlobHash[]): Promise<(string | undefined)[]> {
  const found = await reachability.find(wanted);
  return Promise.all(wanted.map(async (blob) => (await found.get(hashKey(blob))?.label(blob))?.name));
}

itRandom('finds exactly the reachable blobs after random changes', 2, async (random) => {
  const { kv, kinds, put, remove, reachability } = await begin();
  const keys = ['file', 'tree', 'other'].flatMap((kind) => ['a/1', 'a/2', 'b/1'].map((name) => `${kind}/${name}`));
  for (let step = 0; step < 60; step++) {
    const key = random.pick(keys);
    if (random.chance(0.3)) await remove(key);
    else await put(key, ...Array.from({ length: random.below(5) }, () => random.below(blobs.length)));
    if (random.chance(0.1)) await kv.compact((await kv.status()).revision);
    if (random.chance(0.5)) continue;
    const unreachable = random.chance(0.5) ? await reachability.findUnreachable(blobs) : undefined;
    const names = await namesOf(reachability, blobs);
    if (unreachable !== undefined) expect(unreachable).toEqual(blobs.filter((_, i) => names[i] === undefined));
    const rows = (await Promise.all(kinds.map(({ prefix }) => kv.range(prefixRange(textKey(prefix)))))).flatMap(
      ({ items }) => items,
    );
    for (const [i, blob] of blobs.entries()) {
      const holders = rows
        .filter(({ value }) => hashesIn(value).some((each) => hashKey(each) === hashKey(blob)))
        .map((row) => Buffer.from(row.key).toString());
      if (holders.length === 0) expect(names[i]).toBeUndefined();
      else expect(holders).toContain(names[i]);
    }
  }
});

it('keeps the marks of a group that has lost a root before the scan reached it', async () => {
  const { put, remove, reachability } = await begin();
  await put('file/a/1', 0);
  await put('tree/a/1', 1);
  await put('tree/a/2', 2);
  const pause = async () => void (await remove('tree/a/1'));
  expect(await reachability.findUnreachable(blobs.slice(0, 3), pause)).toEqual([blobs[1]]);
});

it('reads all roots once, and then only the changes and the groups that may reference a blob', async () => {
  const { kinds, put, remove, reachability } = await begin();
  const [files] = kinds;
  const read = async (...wanted: number[]) => {
    files.read = [];
    const names = await namesOf(
      reachability,
      wanted.map((blob) => blobs[blob]!),
    );
    return { names, read: files.read };
  };
  await put('file/a/1', 1);
  await put('file/a/2', 2);
  await put('file/b/1', 3);
  expect(await read(9)).toEqual({ names: [undefined], read: ['file/a/1', 'file/a/2', 'file/b/1'] });
  expect(await read(8)).toEqual({ names: [undefined], read: [] });
  await put('file/b/2', 4);
  await put('other', 8);
  expect(await read(8)).toEqual({ names: [undefined], read: ['file/b/2'] });
  expect(await read(2, 8)).toEqual({ names: ['file/a/2', undefined], read: ['file/a/1', 'file/a/2'] });
  await remove('file/b/1');
  // One more read of the group settles it.
  expect(await read(3)).toEqual({ names: [undefined], read: ['file/b/2'] });
  expect(await read(3)).toEqual({ names: [undefined], read: [] });
});

it('sees changes made during the initial scan', async () => {
  const { kinds, put, remove, reachability } = await begin();
  await put('file/b/1', 1);
  await put('file/b/2', 2);
  kinds[0].meanwhile = async () => {
    await put('file/a/1', 3);
    await remove('file/b/2');
  };
  const wanted = [1, 2, 3].map((blob) => blobs[blob]!);
  expect(await reachability.findUnreachable(wanted)).toEqual([blobs[2]]);
  expect(await namesOf(reachability, wanted)).toEqual(['file/b/1', undefined, 'file/a/1']);
});

it('finds unreachable blobs by rereading only the groups that have lost a root', async () => {
  const { kinds, put, remove, reachability } = await begin();
  const [files] = kinds;
  await put('file/a/1', 1);
  await put('file/b/1', 2);
  await put('file/b/2', 3);
  const all = [1, 2, 3].map((blob) => blobs[blob]!);
  expect(await reachability.findUnreachable(all)).toEqual([]);
  await remove('file/b/1');
  files.read = [];
  expect(await reachability.findUnreachable(all)).toEqual([blobs[2]]);
  await put('file/b/2', 4);
  expect(await reachability.findUnreachable(all)).toEqual([blobs[2], blobs[3]]);
  expect(await reachability.findUnreachable(all)).toEqual([blobs[2], blobs[3]]);
  expect(files.read).toEqual(['file/b/2', 'file/b/2', 'file/b/2']);
});

it("forgets a deleted root whose group's prefix begins with another's", async () => {
  const { put, remove, reachability, kinds } = await begin();
  kinds[0].groupOf = (key) => key;
  await put('file/a', 1);
  await put('file/ab', 2);
  await reachability.find([blobs[1]!]);
  await remove('file/ab');
  expect(await reachability.findUnreachable(blobs.slice(1, 3))).toEqual([blobs[2]]);
});

it('trusts no mark of a group with an unreadable root', async () => {
  const { kinds, put, reachability } = await begin();
  const [files] = kinds;
  await put('file/a/1', 1, 2);
  [, files.missing] = blobs;
  await reachability.find([blobs[9]!]);
  files.read = [];
  await reachability.find([blobs[9]!]);
  expect(files.read).toEqual(['file/a/1']);
});

it('starts again after a failure below a tree node', async () => {
  const { kv, put } = await begin();
  let fails = true;
  const kind: RootKind = {
    prefix: 'file/',
    groupOf: () => 'file/',
    root: ({ value }) => ({
      async mark(marks) {
        const [node, ...below] = hashesIn(value);
        if (!marks.enter(node!)) return true;
        if (fails) throw new CairnError('storage', 'the disk fails');
        for (const blob of below) marks.add(blob);
        return true;
      },
      label: async () => ({ kind: 'pin', name: 'the root' }),
    }),
  };
  const reachability = new Reachability({ kv, clock: systemClock, kinds: [kind] });
  fails = false;
  await reachability.find([blobs[1]!]);
  await put('file/a', 1, 2);
  fails = true;
  await expect(reachability.find([blobs[2]!])).rejects.toMatchObject({ code: 'storage' });
  fails = false;
  expect(await namesOf(reachability, [blobs[2]!])).toEqual(['the root']);
});

it.each([
  { name: 'has a lower revision', writesCount: 1, isNotified: false },
  { name: 'has caught up with the revision, and the caller says so', writesCount: 3, isNotified: true },
])('reads all roots again when restored metadata $name', async ({ writesCount, isNotified }) => {
  const metadataWith = async (blob: BlobHash, count: number) => {
    const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'node');
    for (let i = 0; i < count; i++) await kv.txn({ success: [{ kind: 'put', key: textKey('r/a/1'), value: blob }] });
    return kv;
  };
  let current = await metadataWith(blobs[0]!, 3);
  const kv = new Proxy(current, { get: (_, name) => Reflect.get(current, name).bind(current) });
  const reachability = new Reachability({ kv, clock: systemClock, kinds: [new TestRoots('r/')] });
  expect(await reachability.findUnreachable(blobs.slice(0, 2))).toEqual([blobs[1]]);
  current = await metadataWith(blobs[1]!, writesCount);
  if (isNotified) reachability.forget();
  expect(await reachability.findUnreachable(blobs.slice(0, 2))).toEqual([blobs[0]]);
});

it('marks the roots of several changes concurrently', async () => {
  const { kinds, put, reachability } = await begin();
  const [files] = kinds;
  await reachability.find([]);
  await put('file/a/1', 1);
  await put('file/b/1', 2);
  let begun: string[] = [];
  files.meanwhile = async () => {
    await new Promise(setImmediate);
    begun = [...files.read];
  };
  expect(await reachability.findUnreachable(blobs.slice(1, 4))).toEqual([blobs[3]]);
  expect(begun).toEqual(['file/a/1', 'file/b/1']);
});
