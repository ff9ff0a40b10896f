// The tally of a namespace's bytes while a count runs.

import { expect, it, vi } from 'vitest';
import { NameQuotas } from '../../../src/names/namespace/name-quotas.js';
import { ManualClock } from '../../support/manual-clock.js';

it('adds the writes that overlap a count to its result, and no earlier ones', async () => {
  const clock = new ManualClock();
  const count = vi.fn(async () => 0);
  const catalog = { all: [{ namespace: 'web', quotaBytes: 100 }], isWriteOnce: () => false };
  const quotas = new NameQuotas({
    catalog,
    clock,
    count: async () => ({ bytes: await count(), uploadBytes: 0 }),
    prune: async () => 0,
  });
  await quotas.charge('web/before', 10, async () => {});

  let endCount = (_bytes: number) => {};
  count.mockReturnValue(
    new Promise((resolve) => {
      endCount = resolve;
    }),
  );
  const counting = quotas.bytesOf('web');
  await quotas.charge('web/during', 60, async () => {});
  // A count that took time is followed by a pause, in which the tally alone decides.
  clock.advance(1000);
  endCount(10);
  await counting;

  await quotas.checkQuota('web/after', 30);
  await expect(quotas.checkQuota('web/after', 31)).rejects.toMatchObject({ code: 'no_space' });
});
