import { expect, it } from 'vitest';
import { CairnError, errorCode } from '../../src/base/errors.js';
import { MaintenanceStore } from '../../src/cluster/maintenance-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const bytes = Buffer.from('hello');
const digest = digestBlob(bytes);

it('a store in maintenance rejects writes and serves everything else', async () => {
  let isInMaintenance = false;
  const store = new MaintenanceStore(new MemoryStore(), {
    refuseWrites() {
      if (isInMaintenance) throw new CairnError('no_node', 'in maintenance');
    },
  });
  await store.write(bytes);
  isInMaintenance = true;
  expect(await store.write(bytes).catch(errorCode)).toBe('no_node');
  expect(await store.writeMany([{ digest, bytes }]).catch(errorCode)).toBe('no_node');
  expect(await store.stat([digest.hash])).toEqual([{ size: 5 }]);
  expect(await store.list({ limit: 2 })).toHaveLength(1);
  expect(await store.delete([digest.hash])).toEqual([true]);
  isInMaintenance = false;
  await store.write(bytes);
});

it('a write in flight when maintenance begins is rejected', async () => {
  let isInMaintenance = false;
  const store = new MaintenanceStore(new MemoryStore(), {
    refuseWrites() {
      if (isInMaintenance) throw new CairnError('no_node', 'in maintenance');
    },
  });
  async function* slowly() {
    yield bytes;
    isInMaintenance = true;
  }
  expect(await store.write(slowly()).catch(errorCode)).toBe('no_node');
});
