import { expect, it } from 'vitest';
import { mib } from '../../../src/base/units.js';
import {
  loadSampleMilliseconds,
  UploadTurns,
  unorderedUploadBytes,
  uploadRoundMilliseconds,
} from '../../../src/names/file/upload-turns.js';
import { ManualClock } from '../../support/manual-clock.js';

const stepsCount = (2 * uploadRoundMilliseconds) / loadSampleMilliseconds;

/** Returns who writes in each step. Each of eight uploads offers a batch in every step, until the first one `stopsAt`. */
async function writers({
  cpu = 0,
  isDiskBusy = false,
  bytes = 3 * mib,
  offset = unorderedUploadBytes,
  stopsAt = stepsCount,
}) {
  const clock = new ManualClock();
  const turns = new UploadTurns({
    clock,
    processorsCount: 1,
    cpuMilliseconds: () => cpu * clock.monotonic(),
    isDiskBusy: () => isDiskBusy,
  });
  const ready = new Set([0, 1, 2, 3, 4, 5, 6, 7]);
  const steps: number[][] = [];
  while (steps.length < stepsCount) {
    if (steps.length >= stopsAt) ready.delete(0);
    for (const upload of [...ready]) {
      ready.delete(upload);
      void Promise.resolve(turns.of(upload).take(offset, bytes)).then(() => ready.add(upload));
    }
    clock.advance(loadSampleMilliseconds);
    await Promise.resolve();
    steps.push([...ready]);
  }
  return steps;
}

it.each([{ cpu: 1 }, { isDiskBusy: true }])('gives each upload long runs on a server with %j', async (load) => {
  const order = (await writers(load)).flat();
  expect(order).toHaveLength(stepsCount);
  expect(order.filter((upload, at) => upload !== order[at - 1]).join('')).toBe('01234567012345');
});

it.each([
  { name: 'the server has capacity left', load: { cpu: 0.5 } },
  { name: 'other work keeps the server busy', load: { cpu: 1, bytes: 1000 } },
  { name: 'they are small', load: { cpu: 1, offset: 0 } },
])('lets all uploads write if $name', async ({ load }) => {
  expect((await writers(load)).slice(60).flat()).toHaveLength(8 * (stepsCount - 60));
});

it('passes on the turn of an upload that stalls', async () => {
  expect((await writers({ cpu: 1, stopsAt: 10 })).slice(40).filter((step) => step.length === 0)).toEqual([]);
});
