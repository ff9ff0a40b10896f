import { expect, it } from 'vitest';
import type { DiskReserve } from '../../../src/lib/log/disk-reserve.js';
import type { Compactor } from '../../../src/store/cas/compactor.js';
import type { Catalog } from '../../../src/store/cas/rows/catalog.js';
import { Upkeep } from '../../../src/store/cas/upkeep.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

it('starts no round after it is stopped, however far the index lags', async () => {
  let rounds = 0;
  const catalog: Pick<Catalog, 'onLag' | 'keepUp' | 'shouldSave'> = {
    onLag: () => {},
    keepUp: async () => void rounds++,
    shouldSave: false,
  };
  const compactor: Pick<Compactor, 'compactOne' | 'stop'> = { compactOne: async () => undefined, stop: async () => {} };
  const clock = new ManualClock();
  const upkeep = new Upkeep({
    catalog: catalog as Catalog,
    compactor: compactor as Compactor,
    reserve: { refill: async () => {}, freeSpace: async () => ({}) } as unknown as DiskReserve,
    save: async () => true,
    tasks: tasksOn(clock),
    intervalMilliseconds: 1000,
    report: () => {},
  });
  catalog.onLag();
  expect(rounds).toBe(1);
  while (clock.waiting === 0) await Promise.resolve();
  await upkeep.stop();
  catalog.onLag();
  clock.advance(10_000);
  expect(rounds).toBe(1);
  expect(clock.waiting).toBe(0);
});
