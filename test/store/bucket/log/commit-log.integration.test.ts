import { afterEach, beforeEach, expect, it } from 'vitest';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import type { ByteRange } from '../../../../src/base/range.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { KeyRange, KvStore, WatchBatch, WatchOptions } from '../../../../src/meta/kv.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import { bucketPackObjectsCountMin } from '../../../../src/store/bucket/maintenance/pack-queues.js';
import { BucketNodes } from '../../../support/bucket/bucket-nodes.js';
import { blobItem } from '../../../support/bucket/fill-bucket.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

/** Temporarily reports certain objects as missing when their tables of contents are read. */
class ForgetfulObjects extends MemoryObjectStore {
  readonly #forgotten: RegExp;
  denials: number;

  constructor(
    objects: Map<string, Uint8Array>,
    forgotten: RegExp,
    denials: number = bucketLimits.bucketDamagedAttemptsCount,
  ) {
    super(objects);
    this.#forgotten = forgotten;
    this.denials = denials;
  }

  override async get(name: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    const isDenied = this.#forgotten.test(name) && range?.start === 0 && this.denials > 0;
    if (isDenied) this.denials--;
    return isDenied ? undefined : super.get(name, range);
  }
}

/** Suppresses the watch events that unregister objects. */
function withoutPacks(kv: KvStore): KvStore {
  async function* watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    for await (const batch of kv.watch(range, options)) {
      yield batch.events.some(({ kind }) => kind === 'delete') ? { ...batch, events: [] } : batch;
    }
    throw new Error('a watch has no end');
  }
  return new Proxy(kv, {
    get(_, name) {
      const method = kv[name as keyof KvStore] as (...args: unknown[]) => unknown;
      return name === 'watch' ? watch : method.bind(kv);
    },
  });
}

const random = seededRandom(1);
const blobs = Array.from({ length: bucketPackObjectsCountMin }, () => random.bytes(100));
const packs = /\/p\d/;
let nodes: BucketNodes;
beforeEach(async () => {
  nodes = await BucketNodes.open();
  await (await nodes.start()).close();
});
afterEach(() => nodes.close());

async function plantAll(): Promise<void> {
  for (const [i, bytes] of blobs.entries()) await nodes.plant(`log/gone/${i}`, [blobItem(bytes)]);
}

function readAll(store: BucketStore): Promise<(Uint8Array | undefined)[]> {
  return Promise.all(
    blobs.map(async (bytes) => {
      const handle = await store.open(digestBlob(bytes).hash);
      return handle?.read({ start: 0, end: bytes.length }).finally(() => handle.close());
    }),
  );
}

it('loads a lost object that is readable again before it packs others', async () => {
  await plantAll();
  const objects = new ForgetfulObjects(nodes.objects, /^log\/gone\/7$/);
  const store = await nodes.start({ objects, maintenanceIntervalMilliseconds: 10 });
  const left = () => [...nodes.objects.keys()].filter((name) => name.startsWith('log/gone/'));
  await expect.poll(left).toEqual([]);
  expect(await readAll(store)).toEqual(blobs);
});

it('packs no object whose blobs it does not know', async () => {
  await plantAll();
  const objects = new ForgetfulObjects(nodes.objects, /^log\/gone\/7$/, Number.POSITIVE_INFINITY);
  const store = await nodes.start({ objects, maintenanceIntervalMilliseconds: 10 });
  await expect.poll(() => [...nodes.objects.keys()].some((name) => packs.test(name))).toBe(true);
  await store.close();
  expect(await readAll(await nodes.start())).toEqual(blobs);
});

it.each([
  { trouble: 'could not be read', isRead: false },
  { trouble: 'was not heard of', isRead: true },
])('does not mark a blob as damaged if its new location $trouble', async ({ isRead }) => {
  const objects = new ForgetfulObjects(nodes.objects, packs, isRead ? 0 : undefined);
  const kv = isRead ? withoutPacks(nodes.kv) : nodes.kv;
  // The reader runs no maintenance that would reveal its stale view.
  const reader = await nodes.start({ kv, objects, maintenanceIntervalMilliseconds: 600_000 });
  const packer = await nodes.start({ maintenanceIntervalMilliseconds: 10 });
  for (const bytes of blobs) await packer.write(bytes);
  const findPack = () => [...nodes.objects.keys()].find((name) => packs.test(name));
  await expect.poll(findPack).toBeDefined();
  await packer.close();
  await expect.poll(() => objects.denials).toBe(0);
  // From here on, the reader has caught up with the commit log.
  await reader.list({ limit: 1 });
  // As the other nodes do once the reader's watermark has passed them.
  for (const name of nodes.objects.keys()) if (name.startsWith('log/') && !packs.test(name)) nodes.objects.delete(name);
  await expect(readAll(reader)).rejects.toMatchObject({ code: 'unavailable' });
  expect(await readAll(reader)).toEqual(blobs);
  expect(reader.damagedCount).toBe(0);
});
