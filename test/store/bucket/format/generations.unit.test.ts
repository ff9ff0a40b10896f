import { expect, it, onTestFinished, vi } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { Generations } from '../../../../src/store/bucket/format/generations.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { openMemoryKv } from '../../../support/servers/retained.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

async function advance(generations: Generations, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await generations.store((await generations.record(await generations.compare()))!);
}

/** A deployment that has reached this generation, and one with other metadata on the same bucket. */
async function deploymentsAt(number: number) {
  const [objects, clock, random] = [new MemoryObjectStore(), new ManualClock(), seededRandom(1)];
  const open = async () => {
    const kv = await openMemoryKv(new MemoryRowDb());
    onTestFinished(() => kv.close());
    return new Generations({ kv, objects, clock, random, signal: new AbortController().signal });
  };
  const own = await open();
  await own.store(`generation/${number - 3}-first`);
  await advance(own, 3);
  return { own, other: await open(), clock, list: vi.spyOn(objects, 'list') };
}

it('lists only the nearby generations, and all of them after a pause', async () => {
  const { own, clock, list } = await deploymentsAt(17_200);
  await advance(own, 2);
  clock.advance(60_000);
  await own.compare();
  expect(list.mock.calls.flat()).toEqual(['generation/17', 'generation/17', 'generation/']);
});

it.each([9_890, 9_999, 17_890, 17_999].flatMap((number) => [1, 2, 120].map((lead) => ({ number, lead }))))(
  'finds other metadata that is $lead ahead of generation $number, even after a delayed write',
  async ({ number, lead }) => {
    const { own, other } = await deploymentsAt(number);
    const { recorded } = await own.compare();
    await advance(other, lead);
    await own.store(recorded.at(-1)!);
    expect((await own.compare()).foreign).toContain((await other.compare()).recorded.at(-1));
  },
);

it('lists the whole folder of a bucket that refuses other prefixes', async () => {
  const { own, list } = await deploymentsAt(17_200);
  list.mockImplementationOnce(() => {
    throw new CairnError('storage', 'InvalidRequest');
  });
  await advance(own, 2);
  expect(list.mock.calls.flat()).toEqual(['generation/17', 'generation/', 'generation/']);
});
