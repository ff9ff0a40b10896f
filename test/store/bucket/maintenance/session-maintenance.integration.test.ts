import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { largeFolder } from '../../../../src/store/bucket/format/large-object.js';
import { bucketPackReadsConcurrencyMax } from '../../../../src/store/bucket/maintenance/pack-writer.js';
import { withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { blobItem } from '../../../support/bucket/fill-bucket.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { tasksOn } from '../../../support/time/tasks.js';

it('frees the space of a deleted blob while the packer waits for its concurrent reads', () =>
  withTurningNodes(async (nodes, clock) => {
    const [objects, tasks, responding] = [
      new MemoryObjectStore(nodes.objects),
      tasksOn(clock),
      Promise.withResolvers<void>(),
    ];
    const plantedCount = bucketPackReadsConcurrencyMax + 10;
    await (await nodes.start()).close();
    for (let at = 1; at <= plantedCount; at++)
      await nodes.plant(`log/gone/${at}`, [blobItem(Buffer.from(`blob ${at}`))]);
    const get = objects.get.bind(objects);
    let readsCount = 0;
    objects.get = async (name, range) => {
      // Only the packer reads whole objects.
      if (range === undefined && name.startsWith('log/gone/')) {
        readsCount++;
        await responding.promise;
      }
      return get(name, range);
    };
    const countBelow = (folder: string) => [...nodes.objects.keys()].filter((name) => name.startsWith(folder)).length;
    const packing = () => tasks.list().find(({ name }) => name === 'bucket-packing');
    const store = await nodes.start({ objects, tasks, maintenanceIntervalMilliseconds: 100 });
    try {
      await sleep(clock, 1000);
      const { digest } = await store.write(new Uint8Array(bucketLimits.sharedObjectBlobBytesMax + 1));
      expect(countBelow(largeFolder)).toBe(1);
      await store.delete([digest.hash]);
      await sleep(clock, 4 * bucketLimits.bucketHeartbeatMilliseconds);
      expect(countBelow(largeFolder)).toBe(0);
      expect(readsCount).toBe(bucketPackReadsConcurrencyMax);
      expect(packing()).toMatchObject({ state: 'running', backlog: plantedCount });
    } finally {
      responding.resolve();
    }
    await sleep(clock, 4 * bucketLimits.bucketHeartbeatMilliseconds);
    expect([countBelow('log/gone/'), packing()?.backlog]).toEqual([0, 0]);
  }));
