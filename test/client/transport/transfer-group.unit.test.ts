import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { TransferGroup } from '../../../src/client/transport/transfer-group.js';

const mib = 2 ** 20;

it.each([
  { countMax: 32, bytes: 1000, want: 32 },
  { countMax: 32, bytes: mib, want: 16 },
  { countMax: 32, bytes: 1024 * mib, want: 4 },
  { countMax: 32, bytes: undefined, want: 4 },
  { countMax: 3, bytes: 1000, want: 3 },
  { countMax: 1, bytes: 1024 * mib, want: 1 },
])('runs $want transfers of $bytes bytes, of at most $countMax', async ({ countMax, bytes, want }) => {
  const group = new TransferGroup(countMax);
  const counts: number[] = [];
  let count = 0;
  const transfer = async () => {
    counts.push(++count);
    await nextTurn();
    count--;
  };
  for (let i = 0; i < 100; i++) await group.start(transfer, bytes);
  await group.drain();
  expect([counts.length, Math.max(...counts)]).toEqual([100, want]);
});
