import { expect, it, vi } from 'vitest';
import { storeLimits } from '../../../src/base/limits/store.js';
import { systemRandom } from '../../../src/base/random.js';
import { RaftLogStore } from '../../../src/meta/raft/raft-log-store.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const hardState = { term: 1, vote: 0, commit: 0 };

it('loses no entry on a full disk, and writes all in order once there is space', async () => {
  const fs = new FaultFileSystem();
  const clock = new ManualClock();
  const makeSpace = vi.fn(async () => {});
  const deps = { fs, directory: '/raft', random: systemRandom, clock, makeSpace };
  const { store } = await RaftLogStore.open(deps);
  await store.begin({ hardState, base: { index: 0, term: 0 }, entries: [] });
  const outcomes: unknown[] = [];
  const write = (index: number) => {
    const entry = { index, term: 1, kind: 'command' as const, version: 1, data: new Uint8Array(10) };
    store.write({ sequence: index, hardState, entries: [entry] }, (error) => outcomes.push(error ?? index));
  };
  write(1);
  await expect.poll(() => outcomes).toEqual([1]);

  // The third arrives while the second is being written, so it queues after it.
  fs.inject = ({ name }) => {
    if (name !== 'write') return undefined;
    fs.inject = () => undefined;
    write(3);
    return 'no_space';
  };
  write(2);
  await expect.poll(() => clock.waiting).toBe(1);
  write(4);
  expect([outcomes, makeSpace.mock.calls.length]).toEqual([[1], 1]);
  clock.advance(storeLimits.diskRetryMilliseconds);
  await expect.poll(() => outcomes).toEqual([1, 2, 3, 4]);

  await store.close();
  const again = await RaftLogStore.open(deps);
  expect(again.stored?.entries.map(({ index }) => index)).toEqual([1, 2, 3, 4]);
  await again.store.close();
});
