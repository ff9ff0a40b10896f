import { expect, it, vi } from 'vitest';
import { systemRandom } from '../../../src/base/random.js';
import { type CacheDeps, openCache } from '../../../src/server/backend/open-cache.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

it.each([
  { bytesMax: 200, warnings: [[expect.stringContaining('only 200 bytes')]] },
  { bytesMax: 2 ** 20, warnings: [] },
])('warns only of a size that seems to lack its unit: $bytesMax', ({ bytesMax, warnings }) => {
  const warn = vi.fn();
  const logger = { warn } as unknown as CacheDeps['logger'];
  const config = serverConfig({ cache: { bytesMax, keepSeconds: 60 } });
  const clock = new ManualClock();
  expect(openCache({ config, logger, clock, tasks: tasksOn(clock), random: systemRandom })).toBeDefined();
  expect(warn.mock.calls).toEqual(warnings);
});
