import { expect, it } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { UploadLeases } from '../../../../src/names/file/session/upload-leases.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it('delivers an interrupt that arrived before the callback was registered', async () => {
  const leases = new UploadLeases(new ManualClock());
  const lease = await leases.take('u');
  const interrupted = leases.interrupt('u', new CairnError('canceled', 'given up'));
  const reasons: unknown[] = [];
  lease.onInterrupt((reason) => {
    reasons.push(reason);
    lease.release();
  });
  await interrupted;
  expect(reasons).toEqual([expect.objectContaining({ code: 'canceled' })]);
  expect(leases.isHeld('u')).toBe(false);
});

it('makes requests wait for a holder whose client is gone, instead of refusing them', async () => {
  const leases = new UploadLeases(new ManualClock());
  const client = new AbortController();
  const lease = await leases.take('u', client.signal);
  await expect(leases.take('u')).rejects.toMatchObject({ code: 'conflict' });
  await leases.untilSaved('u');
  client.abort();
  const events: string[] = [];
  const waiting = [leases.untilSaved('u'), leases.take('u')].map((call) => call.then(() => events.push('went on')));
  await new Promise(setImmediate);
  events.push('saved');
  lease.release();
  await Promise.all(waiting);
  expect(events).toEqual(['saved', 'went on', 'went on']);
});
