import { expect, it, vi } from 'vitest';
import { Listeners } from '../../../src/base/async/listeners.js';
import type { OpenFile } from '../../../src/lib/log/file-system.js';
import { DiskWatch, diskTickMilliseconds, stalledTicksCount } from '../../../src/server/health/disk-watch.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it.each([
  { name: 'only another disk finishes syncs', synced: '/data-2/log', step: 1, stalls: true },
  { name: 'the disk is busy with other syncs', synced: '/data/log', step: 1, stalls: false },
  { name: 'the process has paused', synced: '', step: stalledTicksCount, stalls: false },
])('reports a stall ($stalls) if the probe waits and $name', async ({ synced, step, stalls }) => {
  const [clock, syncs, sync] = [new ManualClock(), new Listeners<[string]>(), Promise.withResolvers<void>()];
  const file = { write: async () => {}, sync: () => sync.promise, close: async () => {} } as unknown as OpenFile;
  const fs = { create: async () => file, remove: async () => {} };
  const states: string[] = [];
  const watch = await DiskWatch.open({
    fs,
    directory: '/data',
    syncs,
    clock,
    needsProbe: () => true,
    onChange: (state) => states.push(state),
  });
  for (let ticks = 0; ticks < 4 * stalledTicksCount; ticks += step) {
    clock.advance(step * diskTickMilliseconds);
    syncs.emit(synced);
  }
  expect(states.includes('stalled')).toBe(stalls);
  sync.resolve();
  await watch.close();
  expect(states.at(-1)).toBe('ok');
});

it('syncs only while a probe is needed', async () => {
  const [clock, sync] = [new ManualClock(), vi.fn(async () => {})];
  const file = { write: async () => {}, sync, close: async () => {} } as unknown as OpenFile;
  const fs = { create: async () => file, remove: async () => {} };
  const deps = { fs, directory: '/data', syncs: new Listeners<[string]>(), clock, onChange() {} };
  for (const isNeeded of [false, true]) {
    const watch = await DiskWatch.open({ ...deps, needsProbe: () => isNeeded });
    for (let ticks = 0; ticks < stalledTicksCount; ticks++) clock.advance(diskTickMilliseconds);
    await watch.close();
    expect(sync).toHaveBeenCalledTimes(Number(isNeeded));
  }
});
