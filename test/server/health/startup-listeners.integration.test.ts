import { expect, it, vi } from 'vitest';
import { createLogger } from '../../../src/server/config/logger.js';
import { StartupListeners, startingListenMilliseconds } from '../../../src/server/health/startup-listeners.js';
import { ManualClock } from '../../support/manual-clock.js';

it('names a missing certificate during a slow start, without a stack', async () => {
  const [clock, logger] = [new ManualClock(), createLogger('error')];
  const warn = vi.spyOn(logger, 'warn');
  const tls = { cert: 'absent.pem', key: 'absent.pem', clientCa: undefined };
  const listeners = new StartupListeners({
    config: { listen: [], tls, allowedHosts: [], corsOrigins: [] },
    clock,
    logger,
  });
  listeners.openLater();
  clock.advance(startingListenMilliseconds);
  await listeners.close();
  expect(warn.mock.calls).toEqual([[{ reason: expect.stringContaining('absent.pem') }, expect.any(String)]]);
});
