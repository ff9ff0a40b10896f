import { expect, it, vi } from 'vitest';
import { DirectRoute, skippedCallsCount } from '../../../src/client/files/direct-route.js';

it('tries the route again after a number of fallbacks', async () => {
  const route = new DirectRoute();
  const direct = vi.fn(async () => undefined);
  for (let call = 0; call <= skippedCallsCount; call++) await route.use('a', direct, async () => 'other');
  expect(direct).toHaveBeenCalledTimes(1);
  expect(
    await route.use(
      'a b/c',
      async (path) => path,
      async () => 'other',
    ),
  ).toBe('/files/a%20b/c');
});

it('keeps using the route if the fallback fails too', async () => {
  const route = new DirectRoute();
  await expect(
    route.use(
      'absent',
      async () => undefined,
      () => Promise.reject(new Error()),
    ),
  ).rejects.toThrow();
  expect(
    await route.use(
      'a',
      async (path) => path,
      async () => 'other',
    ),
  ).toBe('/files/a');
});
