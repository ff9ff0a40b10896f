// Compares the usage by name with a model built from sets, and with the size of a store in which every blob is named.

import { expect, it } from 'vitest';
import { type BlobHash, hashKey, toHash } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { textKey } from '../../../src/meta/keys.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import type { RootKind } from '../../../src/store/gc/root.js';
import { UsageMeter } from '../../../src/store/gc/usage.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
import { openRetained } from '../../support/servers/retained.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

const blobs = Array.from({ length: 30 }, (_, i) => hashBytes(Buffer.from(`${i}`)));
const sizeOf = (hash: BlobHash) => 1 + hash[0]!;
const store = { stat: async (hashes: readonly BlobHash[]) => hashes.map((hash) => ({ size: sizeOf(hash) })) };

/** Rows `NAME/VERSION` of concatenated hashes. The first hash is a tree node of unknown size. */
function rootsOf(prefix: string, kind: 'file' | 'tree'): RootKind {
  return {
    prefix,
    groupOf: (key) => key,
    holder({ key }) {
      const name = Buffer.from(key).toString().slice(prefix.length, -2);
      return { kind, id: name, name: async () => name };
    },
    root: ({ value }) => ({
      async mark(marks) {
        const [node, ...below] = Array.from({ length: value.length / 32 }, (_, i) =>
          value.subarray(32 * i, 32 * i + 32),
        );
        if (node !== undefined && marks.enter(toHash(node))) {
          for (const hash of below) marks.add(toHash(hash), sizeOf(toHash(hash)));
        }
        return true;
      },
      label: async () => ({ kind: 'pin' }),
    }),
  };
}

itRandom('counts a blob once per name, and as exclusive if no other name references it', 20, async (random) => {
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const reached = new Map<string, Map<string, number>>();
  for (let row = 0; row < 12; row++) {
    const [kind, name] = [random.pick(['file', 'tree']), random.pick(['a', 'b', 'ab'])];
    const needed = Array.from({ length: random.below(8) }, () => random.pick(blobs));
    // A node always references the same blobs.
    const node = hashBytes(Buffer.concat(needed));
    const value = Buffer.concat([node, ...needed]);
    await kv.txn({ success: [{ kind: 'put', key: textKey(`${kind}/${name}/${row % 10}`), value }] });
  }
  for (const { key, value } of (await kv.range({ start: textKey('file/'), end: textKey('tree0') })).items) {
    const name = Buffer.from(key).toString().slice(0, -2);
    const sizes = reached.get(name) ?? new Map<string, number>();
    reached.set(name, sizes);
    for (let at = 0; at < value.length; at += 32) {
      const hash = toHash(value.slice(at, at + 32));
      sizes.set(hashKey(hash), sizeOf(hash));
    }
  }
  const sum = (sizes: Iterable<number>) => [...sizes].reduce((total, size) => total + size, 0);
  const wanted = [...reached].map(([key, sizes]) => {
    const others = [...reached].filter(([other]) => other !== key).map(([, each]) => each);
    const alone = [...sizes].filter(([hash]) => !others.some((each) => each.has(hash))).map(([, size]) => size);
    const [kind, name] = key.split('/');
    return { kind, name, bytes: sum(sizes.values()), aloneBytes: sum(alone) };
  });
  const kinds = [rootsOf('file/', 'file'), rootsOf('tree/', 'tree')];
  const { names, totalBytes } = await new UsageMeter({ kv, store, kinds }).measure();
  expect(names.toSorted(byName)).toEqual(wanted.toSorted(byName));
  expect(names.map(({ bytes }) => bytes)).toEqual(names.map(({ bytes }) => bytes).toSorted((a, b) => b - a));
  expect(totalBytes).toBe(sum(new Map([...reached.values()].flatMap((sizes) => [...sizes])).values()));
});

const keyOf = ({ kind, name }: { kind?: string | undefined; name?: string | undefined }) => `${kind}/${name}`;
const byName = (a: object, b: object) => (keyOf(a) < keyOf(b) ? -1 : 1);

it('accounts for every byte of file versions and pins', async () => {
  const { plain, files, pins, usage } = await openRetained();
  const bytes = seededRandom(1).bytes(50_000);
  const { manifest } = await files.upload('film', bytes);
  const first = (await plain.usage()).bytes;
  await files.upload('film', Buffer.concat([bytes, bytes.subarray(0, 20_000)]));
  await pins.add({ name: 'first', blob: manifest, kind: 'file' }, async () => {});
  const all = (await plain.usage()).bytes;
  expect(await usage.measure()).toEqual({
    names: [
      { kind: 'file', name: 'film', bytes: all, aloneBytes: all - first },
      { kind: 'pin', name: 'first', bytes: first, aloneBytes: 0 },
    ],
    totalBytes: all,
  });
});

it('stops when it is canceled, and still serves the next caller', async () => {
  const { files, usage } = await openRetained();
  await files.upload('film', seededRandom(1).bytes(50_000));
  const canceling = new AbortController();
  const canceled = usage.measure(canceling.signal);
  canceling.abort();
  await expect(canceled).rejects.toMatchObject({ code: 'canceled' });
  expect((await usage.measure()).names).toHaveLength(1);
});
