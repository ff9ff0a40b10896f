// The tally of a namespace's bytes while a count runs.

import { expect, it, vi } from 'vitest';
import { NameQuotas } from '../../../src/names/namespace/name-quotas.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('adds the writes that overlap a count to its result, and no earlier ones', async () => {
  const clock = new ManualClock();
  const count = vi.fn(async () => 0);
  const catalog = { all: [{ namespace: 'web', quotaBytes: 100 }], isWriteOnce: () => false };
  const quotas = new NameQuotas({
    catalog,
    clock,
    count: async () => ({ bytes: await count(), uploadBytes: 0, historyBytes: 0 }),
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
  expect(count).toHaveBeenCalledTimes(2);
  count.mockResolvedValue(70);
  await expect(quotas.checkQuota('web/after', 31)).rejects.toMatchObject({ code: 'no_space' });
});

it('counts again before it refuses a write that fits unless a write was counted twice', async () => {
  const clock = new ManualClock();
  const count = vi.fn(async () => {
    clock.advance(1000);
    return { bytes: 60, uploadBytes: 0, historyBytes: 0 };
  });
  const catalog = { all: [{ namespace: 'web', quotaBytes: 100 }], isWriteOnce: () => false };
  const quotas = new NameQuotas({ catalog, clock, count, prune: async () => 0 });
  count.mockResolvedValueOnce({ bytes: 0, uploadBytes: 0, historyBytes: 0 });
  await quotas.checkQuota('web/first', 1);
  count.mockImplementationOnce(async () => {
    await quotas.charge('web/during', 60, async () => {});
    clock.advance(1000);
    return { bytes: 60, uploadBytes: 0, historyBytes: 0 };
  });
  await quotas.bytesOf('web');

  await quotas.checkQuota('web/after', 40);
  await expect(quotas.checkQuota('web/after', 41)).rejects.toMatchObject({ code: 'no_space' });
  expect(count).toHaveBeenCalledTimes(3);
});

it('counts once more if a concurrent write has overlapped the count that a write waited for', async () => {
  const count = vi.fn(async () => ({ bytes: 0, uploadBytes: 0, historyBytes: 0 }));
  const catalog = { all: [{ namespace: 'web', quotaBytes: 100 }], isWriteOnce: () => false };
  const quotas = new NameQuotas({ catalog, clock: new ManualClock(), count, prune: async () => 0 });
  await quotas.charge('web/deleted', 50, async () => {});
  const rival = quotas.reserve('web/rival')!;
  await rival.growTo(40);
  count.mockResolvedValue({ bytes: 40, uploadBytes: 0, historyBytes: 0 }).mockImplementationOnce(async () => {
    await rival.commit(async () => {});
    return { bytes: 40, uploadBytes: 0, historyBytes: 0 };
  });

  await quotas.checkQuota('web/a', 60);
  await expect(quotas.checkQuota('web/a', 61)).rejects.toMatchObject({ code: 'no_space' });
});

it.each([undefined, { last: 1 }])(
  'counts again after deletes only for a write that may fit: keep rule %o',
  async (keep) => {
    const clock = new ManualClock();
    let bytes = 100;
    const count = vi.fn(async () => {
      clock.advance(1000);
      return { bytes, uploadBytes: 0, historyBytes: 0 };
    });
    const catalog = { all: [{ namespace: 'web', quotaBytes: 100, keep }], isWriteOnce: () => false };
    const quotas = new NameQuotas({ catalog, clock, count, prune: async () => 0 });
    const expectRefusal = (size: number) =>
      expect(quotas.checkQuota('web/new', size)).rejects.toMatchObject({ code: 'no_space' });
    await expectRefusal(30);
    count.mockClear();
    for (; bytes > 70; bytes -= 10) {
      await expectRefusal(30);
      quotas.onFreed('web/old', 10);
    }
    expect(count).not.toHaveBeenCalled();
    await quotas.checkQuota('web/new', 30);
    await expectRefusal(31);
    expect(count).toHaveBeenCalledTimes(1);
  },
);

it('accepts a write that fits because of a delete that the running count has missed', async () => {
  const clock = new ManualClock();
  const count = vi.fn(async () => ({ bytes: 70, uploadBytes: 0, historyBytes: 0 }));
  const catalog = { all: [{ namespace: 'web', quotaBytes: 100 }], isWriteOnce: () => false };
  const quotas = new NameQuotas({ catalog, clock, count, prune: async () => 0 });
  count.mockImplementationOnce(async () => {
    quotas.onFreed('web/old', 30);
    clock.advance(1000);
    return { bytes: 100, uploadBytes: 0, historyBytes: 0 };
  });
  await quotas.checkQuota('web/new', 30);
});
