import { expect, it, onTestFinished, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { mib } from '../../../src/base/units.js';
import { peerGarbageMilliseconds, SpaceGate } from '../../../src/store/cas/space-gate.js';
import { TurnClock } from '../../support/time/turn-clock.js';

/** Sizes are in MiB. Writers leave 40 free, and each pass frees 10. */
function gateOn(disk: { free: number; dead: number; garbage: number; spared?: number }, hasPeers = false) {
  const [clock, report] = [new TurnClock(100), vi.fn()];
  onTestFinished(() => clock.stop());
  const compactor = {
    copiedBytes: 20 * mib,
    async expectGarbageBeside() {},
    get deadBytes() {
      return disk.dead * mib;
    },
    async compactOne(): Promise<number | undefined> {
      if (disk.dead === 0) return undefined;
      Object.assign(disk, { free: disk.free + 10, dead: disk.dead - 10 });
      return 1;
    },
  };
  const freeSpace = async () => ({ freeBytes: disk.free * mib, allBytes: 0, isScarce: false });
  const gate = new SpaceGate({
    compactor,
    reserve: { isFull: false, refill: async () => {}, freeSpace },
    clock,
    report,
  });
  clock.after(1000, () => Object.assign(disk, { dead: disk.dead + disk.garbage, garbage: 0 }));
  gate.attach({
    hasten: () => !hasPeers && disk.garbage > 0,
    hasPeers: () => hasPeers,
    sparedBytes: async () => (disk.spared ?? 0) * mib,
    async dropSpared() {
      if (!disk.spared) return false;
      Object.assign(disk, { dead: disk.dead + 10, spared: disk.spared - 10 });
      return true;
    },
  });
  return { gate, clock, compactor, report };
}

it.each([
  { name: 'compacts nothing while there is room', disk: { free: 44, dead: 50, garbage: 0 }, free: 44 },
  { name: 'compacts only what the write needs', disk: { free: 30, dead: 50, garbage: 0 }, free: 50 },
  { name: 'waits for the garbage of a delete', disk: { free: 30, dead: 0, garbage: 50 }, free: 50 },
  { name: 'admits the write when nothing is left to free', disk: { free: 5, dead: 10, garbage: 0 }, free: 15 },
])('$name', async ({ disk, free }) => {
  await gateOn(disk).gate.admit(4 * mib);
  expect(disk.free).toBe(free);
});

it('gives up deleted files last, and only as many as the write needs', async () => {
  const disk = { free: 10, dead: 10, garbage: 10, spared: 50 };
  const { gate } = gateOn(disk);
  expect([await gate.capacityBytes(), await gate.canHold(70 * mib), disk.spared]).toEqual([76 * mib, false, 50]);
  await gate.admit(4 * mib);
  expect(disk).toMatchObject({ free: 50, spared: 30 });
});

it('frees the space of a failed upload for the next small write', async () => {
  const disk = { free: 2, dead: 0, garbage: 0 };
  const { gate } = gateOn(disk);
  await gate.admit(4 * mib);
  Object.assign(disk, { free: 0, dead: 10 });
  await gate.admit(5000);
  expect(disk.free).toBe(10);
});

it('counts dead space and garbage as capacity', async () => {
  expect(await gateOn({ free: 14, dead: 20, garbage: 30 }).gate.capacityBytes()).toBe(60 * mib);
});

it('admits the write if compaction hangs or fails', async () => {
  const { gate, compactor, report } = gateOn({ free: 30, dead: 50, garbage: 0 });
  compactor.compactOne = () => Promise.reject(new CairnError('storage', 'failed'));
  await gate.admit(4 * mib);
  expect(report).toHaveBeenCalledOnce();
  compactor.compactOne = () => new Promise(() => {});
  await expect(gate.admit(4 * mib)).resolves.toBeUndefined();
});

it("waits for another node's collector once in a shortage", async () => {
  const disk = { free: 10, dead: 0, garbage: 10 };
  const { gate, clock } = gateOn(disk, true);
  const began = clock.monotonic();
  for (let writes = 0; writes < 3; writes++) await gate.admit(4 * mib);
  expect([disk.free, Math.round((clock.monotonic() - began) / peerGarbageMilliseconds)]).toEqual([20, 1]);
});
