import { beforeEach, describe, expect, it, vi } from 'vitest';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { systemRandom } from '../../../src/base/random.js';
import { DiskReserve } from '../../../src/lib/log/disk-reserve.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';

const capacity = 1_000_000;
const usual = capacity / storeLimits.reserveDiskDivisor;

let fs: FaultFileSystem;
let onFull: (isFull: boolean) => void;

beforeEach(async () => {
  fs = new FaultFileSystem();
  fs.capacityBytes = capacity;
  await fs.makeDirectory('/data');
  onFull = vi.fn();
});

const open = () => DiskReserve.open({ fs, directory: '/data', random: systemRandom, onFull });

/** Fills the disk except for this many bytes. */
async function fill(left: number): Promise<void> {
  await fs.remove('/filler');
  const file = await fs.create('/filler');
  await file.write([new Uint8Array(Math.max(0, fs.freeBytes - left))], 0);
  await file.close();
}

describe('DiskReserve', () => {
  it('reserves a fraction of the disk, and releases it for essential work', async () => {
    const reserve = await open();
    expect(fs.freeBytes).toBe(capacity - usual);
    await fill(0);
    const write = vi.fn(async () => {
      if (fs.freeBytes === 0) throw new CairnError('no_space', 'full');
      return 'written';
    });
    expect(await reserve.spend(write)).toBe('written');
    expect(write).toHaveBeenCalledTimes(2);
    expect(fs.freeBytes).toBe(usual);
    expect(onFull).toHaveBeenCalledWith(true);
    expect(() => reserve.refuseWhenFull()).toThrow(expect.objectContaining({ code: 'no_space' }));
  });

  it('reports a full disk before any work has failed, and keeps the reserve', async () => {
    const reserve = await open();
    await fill(0);
    await reserve.refill();
    expect([reserve.isFull, fs.freeBytes]).toEqual([true, 0]);
    await fill(usual);
    await reserve.refill();
    expect(vi.mocked(onFull).mock.calls).toEqual([[true], [false]]);
  });

  it('retries failed work only if releasing the reserve freed space', async () => {
    const reserve = await open();
    const fail = vi.fn((code: 'no_space' | 'storage') => Promise.reject(new CairnError(code, 'no')));
    expect(await reserve.spend(() => fail('storage')).catch(errorCode)).toBe('storage');
    expect(fail).toHaveBeenCalledTimes(1);
    expect(await reserve.spend(() => fail('no_space')).catch(errorCode)).toBe('no_space');
    expect(fail).toHaveBeenCalledTimes(3);
    expect(await reserve.spend(() => fail('no_space')).catch(errorCode)).toBe('no_space');
    expect(fail).toHaveBeenCalledTimes(4);
  });

  it('keeps a part for deletions, unless a database needs more than it got', async () => {
    const reserve = await open();
    await fill(0);
    await reserve.lendToDatabase();
    await fill(0);
    await reserve.lendToDatabase();
    expect(fs.freeBytes).toBe(0);
    await fill(0.75 * usual);
    await reserve.lendToDatabase();
    expect(fs.freeBytes).toBe(usual);
  });

  it('is restored only if that leaves a margin', async () => {
    const reserve = await open();
    await fill(0);
    await reserve.lend();
    for (const left of [0, usual]) {
      await fill(left);
      await reserve.refill();
      expect([reserve.isFull, fs.freeBytes]).toEqual([true, left]);
    }
    await fill(2 * usual);
    await reserve.refill();
    expect([reserve.isFull, fs.freeBytes]).toEqual([false, usual]);
    expect(onFull).toHaveBeenLastCalledWith(false);
  });

  it('grows when there is plenty of space, and releases all of it', async () => {
    const reserve = await open();
    await reserve.refill(200_000);
    expect(fs.freeBytes).toBe(capacity - usual - 200_000);
    await reserve.lend();
    expect(fs.freeBytes).toBe(capacity);
  });

  it('keeps the disk full during a compaction, and until the space for the next one is back', async () => {
    const reserve = await open();
    await reserve.refill(200_000);
    await reserve.lendFor(() => reserve.refill());
    expect([reserve.isFull, fs.freeBytes]).toEqual([true, capacity]);
    await fill(usual + 190_000);
    await reserve.refill();
    expect(reserve.isFull).toBe(true);
    await fill(2 * usual + 200_000);
    await reserve.refill();
    expect([reserve.isFull, fs.freeBytes]).toEqual([false, usual]);
  });

  it.each([
    { held: 'its usual size', freeAtStart: capacity },
    { held: 'nothing', freeAtStart: usual / 2 },
  ])('needs no more space after a compaction than before, when it held $held', async ({ freeAtStart }) => {
    await fill(freeAtStart);
    const reserve = await open();
    await fill(2000);
    await reserve.refill(200_000);
    await reserve.lendFor(async () => expect(reserve.isFull).toBe(true));
    await reserve.refill(200_000);
    expect([reserve.isFull, fs.freeBytes]).toEqual([false, 2000]);
  });

  it('shows the next process that the disk is full, and keeps the free space for it', async () => {
    const reserve = await open();
    await fill(0);
    await reserve.lend();
    await reserve.close();
    expect(fs.freeBytes).toBeLessThan(usual / 4);
    const next = await open();
    expect(next.isFull).toBe(true);
    await next.lend();
    expect(fs.freeBytes).toBe(usual);
  });

  it('has nothing to release on a disk that was already full', async () => {
    await fill(0);
    const reserve = await open();
    expect(reserve.isFull).toBe(true);
    await reserve.lend();
    expect(fs.freeBytes).toBe(0);
  });

  it('reserves nothing if the file system reports no size', async () => {
    fs.capacityBytes = Number.POSITIVE_INFINITY;
    const reserve = await open();
    await reserve.refill();
    expect(fs.paths()).toEqual([]);
  });
});
