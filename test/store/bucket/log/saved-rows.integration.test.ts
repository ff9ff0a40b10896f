import { expect, it } from 'vitest';
import type { ByteRange } from '../../../../src/base/range.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import type { IndexHome } from '../../../../src/store/cas/rows/index-db.js';
import { BucketNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { FaultFileSystem } from '../../../support/disk/fault-file-system.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { MemoryIndex } from '../../../support/stores/memory-index.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

class CountingObjects extends MemoryObjectStore {
  reads = 0;

  override async get(name: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    if (name.startsWith('log/')) this.reads++;
    return super.get(name, range);
  }
}

it('starts from its checkpoint, and applies what other nodes have committed since', async () => {
  const clock = new TurnClock(5);
  const nodes = await BucketNodes.open(clock);
  let saved: MemoryIndex | undefined;
  const index: IndexHome = {
    async open() {
      saved = saved?.reopen() ?? new MemoryIndex();
      return saved;
    },
    async destroy() {
      saved = undefined;
    },
  };
  const fs = new FaultFileSystem();
  const start = (objects: CountingObjects) => nodes.start({ fs, directory: '/disk', index, objects });
  try {
    const random = seededRandom(1);
    const other = await nodes.start({ maintenanceIntervalMilliseconds: 1000 });
    const change = async (store: BucketStore) => {
      // Too large to be inlined in the metadata.
      for (let i = 0; i < 20; i++) {
        const blobs = Array.from({ length: 20 }, () => random.bytes(100));
        const written = await Promise.all(
          blobs.map((blob) => store.write(blob, random.chance(0.3) ? { collectable: true } : {})),
        );
        if (i % 3 === 0) await store.delete(written.slice(0, 5).map(({ digest }) => digest.hash));
      }
    };
    const list = async (store: BucketStore) => {
      const digests = await store.list({ limit: 10_000 });
      const kept = await store.stat(
        digests.map(({ hash }) => hash),
        { intent: 'keep' },
      );
      return digests.map(({ hash }, i) => [Buffer.from(hash).toString('hex'), kept[i] !== undefined]);
    };
    await change(other);
    const first = await start(new CountingObjects(nodes.objects));
    await first.close();

    const unchanged = new CountingObjects(nodes.objects);
    await (await start(unchanged)).close();
    expect(unchanged.reads).toBe(0);

    await change(other);
    const deleted = (await other.list({ limit: 50 })).map(({ hash }) => hash);
    await other.delete(deleted);
    // Packs replace the checkpoint's objects.
    await expect.poll(() => [...nodes.objects.keys()].filter((name) => /\/p\d/.test(name)).length).toBeGreaterThan(0);
    const again = await start(new CountingObjects(nodes.objects));
    const fresh = await nodes.start();
    expect(await list(again)).toEqual(await list(fresh));
    for (const { hash } of await again.list({ limit: 10_000 })) {
      const handle = await again.open(hash);
      expect((await handle!.read({ start: 0, end: 100 })).length).toBe(100);
      await handle!.close();
    }
  } finally {
    await nodes.close();
    clock.stop();
  }
});
