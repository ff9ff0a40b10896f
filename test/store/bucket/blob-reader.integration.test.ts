import { expect, it } from 'vitest';
import { readBytes } from '../../support/bucket/bucket-chunks.js';
import { withTurningNodes } from '../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../support/simulation/random.js';

const blob = seededRandom(1).bytes(3 << 20);

it('cancels its prefetches when the handle is closed', () =>
  withTurningNodes(async (nodes) => {
    const objects = new MemoryObjectStore(nodes.objects);
    const store = await nodes.start({ objects });
    const { hash, size } = (await store.write(blob)).digest;
    const [get, released] = [objects.get.bind(objects), Promise.withResolvers<void>()];
    const signals: (AbortSignal | undefined)[] = [];
    objects.get = async (name, range, options) => {
      if (name.startsWith('large/') && range!.start > 0) {
        signals.push(options?.signal);
        await released.promise;
      }
      return get(name, range, options);
    };
    const handle = (await store.open(hash))!;
    handle.willRead?.({ start: 0, end: size });
    await handle.read({ start: 0, end: 1 });
    await handle.close();
    released.resolve();
    expect(signals.map((signal) => signal?.aborted)).toEqual([true, true]);
  }));

it('refetches a prefetched block that was damaged in transit', () =>
  withTurningNodes(async (nodes) => {
    const objects = new MemoryObjectStore(nodes.objects);
    const store = await nodes.start({ objects });
    const { hash } = (await store.write(blob)).digest;
    const get = objects.get.bind(objects);
    let count = 0;
    objects.get = async (name, ...rest) => {
      const bytes = await get(name, ...rest);
      if (name.startsWith('large/') && ++count === 2) bytes![0]! ^= 1;
      return bytes;
    };
    expect((await readBytes(store, hash))?.equals(blob)).toBe(true);
    expect(store.damagedCount).toBe(0);
  }));
