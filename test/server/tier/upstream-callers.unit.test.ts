import { expect, it, vi } from 'vitest';
import { tierLimits } from '../../../src/base/limits/tier.js';
import type { UpstreamCaller } from '../../../src/client/services/tier-client.js';
import {
  tierOfflineAccessMilliseconds,
  UnknownCaller,
  UpstreamCallers,
} from '../../../src/server/tier/upstream-callers.js';
import { type Contact, UpstreamAway, UpstreamInconclusive } from '../../../src/tier/upstream.js';
import { HeldClock } from '../../support/access/accounts.js';

function setUp(given: Partial<UpstreamCaller> = {}) {
  const clock = new HeldClock();
  const session = { kind: 'token', id: '1' } as const;
  const caller = { account: 'ci', roles: ['writer'], operations: ['read'], session, expiresAt: undefined, ...given };
  const upstream = {
    callsCount: 0,
    failure: undefined as UpstreamAway | undefined,
    contact: { at: clock.now(), info: { credentialsVersion: '1', operations: ['read'] } } as unknown as Contact,
    async call<T>(): Promise<T> {
      if (upstream.failure) throw upstream.failure;
      upstream.callsCount++;
      return caller as T;
    },
  };
  const callers = new UpstreamCallers({ upstream, clock, saved: [], onChange: () => {} });
  return {
    clock,
    upstream,
    callers,
    authenticate: async () => callers.authenticate({ authorization: 'Bearer secret' }),
    goAway() {
      upstream.failure = new UpstreamAway(new Error('gone'));
    },
  };
}

it('checks credentials once for concurrent and later calls, and again after a minute', async () => {
  const { clock, upstream, authenticate } = setUp();
  await Promise.all([authenticate(), authenticate()]);
  await authenticate();
  expect(upstream.callsCount).toBe(1);
  clock.pass(tierLimits.tierCallerRecheckMilliseconds);
  await authenticate();
  expect(upstream.callsCount).toBe(2);
});

it('admits a known caller for a limited time while the upstream is away', async () => {
  const { clock, callers, authenticate, goAway } = setUp();
  const principal = await authenticate();
  goAway();
  clock.pass(tierOfflineAccessMilliseconds - 1);
  expect(await authenticate()).toMatchObject({ name: 'ci' });
  clock.pass(1);
  await expect(authenticate()).rejects.toMatchObject({ code: 'unavailable' });
  await expect(callers.reauthenticate(principal)).rejects.toMatchObject({ code: 'unavailable' });
});

it('takes a token for unknown if it expires while the upstream is away', async () => {
  const { clock, authenticate, goAway } = setUp({ expiresAt: new HeldClock().now() + 1000 });
  await authenticate();
  goAway();
  clock.pass(1000);
  await expect(authenticate()).rejects.toBeInstanceOf(UnknownCaller);
});

it('drops an expired caller after accounts have changed, and does not present it again', async () => {
  const { clock, upstream, callers, authenticate } = setUp({ expiresAt: new HeldClock().now() + 1000 });
  await authenticate();
  clock.pass(1000);
  upstream.contact = { ...upstream.contact, info: { ...upstream.contact.info, credentialsVersion: '2' } };
  await callers.recheck();
  expect([upstream.callsCount, callers.saved]).toEqual([1, []]);
});

it('admits a known caller whom a responding upstream cannot check, unless accounts have changed', async () => {
  const { clock, upstream, authenticate } = setUp();
  await authenticate();
  clock.pass(tierLimits.tierCallerRecheckMilliseconds);
  upstream.call = () => Promise.reject(new UpstreamInconclusive(new Error('cannot connect to central:9000')));
  expect(await authenticate()).toMatchObject({ name: 'ci' });
  const call = vi.spyOn(upstream, 'call');
  await authenticate();
  expect(call).not.toHaveBeenCalled();
  upstream.contact = { ...upstream.contact, info: { ...upstream.contact.info, credentialsVersion: '2' } };
  await expect(authenticate()).rejects.toMatchObject({ message: expect.not.stringContaining('central') });
});

it('confirms idle callers after accounts have changed, so that they outlast an outage', async () => {
  const { upstream, callers, authenticate, goAway } = setUp();
  await authenticate();
  upstream.contact = { ...upstream.contact, info: { ...upstream.contact.info, credentialsVersion: '2' } };
  await callers.recheck();
  goAway();
  expect(await authenticate()).toMatchObject({ name: 'ci' });
});

it('admits no caller that was not confirmed after accounts changed', async () => {
  const { upstream, authenticate, goAway } = setUp();
  await authenticate();
  upstream.contact = { ...upstream.contact, info: { ...upstream.contact.info, credentialsVersion: '2' } };
  goAway();
  await expect(authenticate()).rejects.toMatchObject({ code: 'unavailable' });
});

it('does not save callers that presented a password', async () => {
  const { callers, authenticate } = setUp({ session: undefined });
  await authenticate();
  expect(callers.saved).toEqual([]);
});
