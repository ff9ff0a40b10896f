import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import {
  failedLoginsByAddressCountMax as byAddress,
  failedLoginsByNameCountMax as byName,
  type CheckOutcome,
  FailedLogins,
  failedLoginByNameMilliseconds,
  lockoutReportedMilliseconds,
  loginsWaitingCountMax,
} from '../../../src/api/auth/failed-logins.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import { HeldClock } from '../../support/access/accounts.js';

function setUp() {
  const clock = new HeldClock();
  const logged: object[] = [];
  const failures = new FailedLogins(clock, { warn: (fields) => logged.push(fields) });
  const attempt = (name: string, address: string, outcome: CheckOutcome = 'failed') =>
    failures.attempt(name, address).then(
      (report) => report(outcome, name === 'ann' ? name : undefined),
      (error: { code: string }) => error.code,
    );
  return { clock, attempt, failures, logged };
}

const overloaded = 'overloaded';

describe('FailedLogins', () => {
  it('blocks a name after too many failures, and unblocks it over time', async () => {
    const { clock, attempt } = setUp();
    for (let i = 0; i < byName; i++) expect(await attempt('ann', `10.0.${i}.1`)).not.toBe(overloaded);
    expect(await attempt('ann', '10.1.0.1')).toBe(overloaded);
    expect(await attempt('bob', '10.1.0.1')).not.toBe(overloaded);
    clock.pass(failedLoginByNameMilliseconds - 1);
    expect(await attempt('ann', '10.1.0.1')).toBe(overloaded);
    clock.pass(1);
    expect(await attempt('ann', '10.1.0.1')).not.toBe(overloaded);
    expect(await attempt('ann', '10.1.0.1')).toBe(overloaded);
    clock.pass(byName * failedLoginByNameMilliseconds);
    for (let i = 0; i < byName; i++) expect(await attempt('ann', '10.2.0.1')).not.toBe(overloaded);
  });

  it.each([
    { name: 'an IPv4 address', addresses: ['192.0.2.1', '::ffff:192.0.2.1'], other: '192.0.2.2' },
    { name: 'a /64 of IPv6', addresses: ['2001:db8::1', '2001:db8::ffff:2'], other: '2001:db8:0:1::1' },
  ])('blocks $name after too many failures', async ({ addresses, other }) => {
    const { attempt } = setUp();
    for (let i = 0; i < byAddress; i++) expect(await attempt(`u${i}`, addresses[i % 2]!)).not.toBe(overloaded);
    expect(await attempt('ann', addresses[0]!)).toBe(overloaded);
    expect(await attempt('ann', addresses[1]!)).toBe(overloaded);
    expect(await attempt('ann', other)).not.toBe(overloaded);
  });

  it('reports and logs a locked account and a locked address, but no unknown name', async () => {
    const { clock, attempt, failures, logged } = setUp();
    for (let i = 1; i < byName; i++) await attempt('ann', '192.0.2.1');
    for (let i = 0; i < byName; i++) await attempt('typed-password', '192.0.2.2');
    expect(failures.lockouts()).toEqual([]);
    await attempt('ann', '192.0.2.1');
    for (let i = 0; i < byAddress; i++) await attempt(`u${i}`, '192.0.2.3');
    clock.pass(failedLoginByNameMilliseconds);
    const lockouts = [{ account: 'ann', address: '192.0.2.1' }, { address: '192.0.2.3' }];
    expect(failures.lockouts().reverse()).toEqual(lockouts);
    await attempt('ann', '192.0.2.1');
    expect(logged).toEqual(lockouts);
    clock.pass(lockoutReportedMilliseconds);
    expect(failures.lockouts()).toEqual([]);
  });

  it('does not count successful logins', async () => {
    const { attempt } = setUp();
    for (let i = 0; i < 10 * byAddress; i++)
      expect(await attempt('ann', '192.0.2.1', 'succeeded')).not.toBe(overloaded);
  });

  it('does not block an address that has logged in to the account before', async () => {
    const { attempt } = setUp();
    await attempt('ann', '192.0.2.1', 'succeeded');
    for (let i = 0; i < 2 * byName; i++) await attempt('ann', `10.0.${i}.1`);
    expect(await attempt('ann', '10.1.0.1')).toBe(overloaded);
    // Only the per-address limit applies to a familiar address.
    for (let i = 0; i < byAddress; i++) expect(await attempt('ann', '192.0.2.1')).not.toBe(overloaded);
    expect(await attempt('ann', '192.0.2.1')).toBe(overloaded);
    expect(await attempt('bob', '192.0.2.1')).toBe(overloaded);
  });

  it('does not count undecided checks', async () => {
    const { attempt } = setUp();
    for (let i = 0; i < 10 * byAddress; i++)
      expect(await attempt('ann', '192.0.2.1', 'undecided')).not.toBe(overloaded);
    // Nor does the address become familiar.
    for (let i = 0; i < byName; i++) await attempt('ann', `10.0.${i}.1`);
    expect(await attempt('ann', '192.0.2.1')).toBe(overloaded);
  });

  it('counts all invalid names as one, without storing them', async () => {
    const { attempt } = setUp();
    const name = (i: number) => `${'A'.repeat(accessLimits.credentialCharactersMax)}${i}`;
    for (let i = 0; i < byName; i++) expect(await attempt(name(i), `10.0.${i}.1`)).not.toBe(overloaded);
    expect(await attempt(name(byName), '10.1.0.1')).toBe(overloaded);
    expect(await attempt('ann', '10.1.0.1')).not.toBe(overloaded);
  });

  it.each([
    { outcome: 'failed', checkedCount: byName },
    { outcome: 'succeeded', checkedCount: 10 * byName },
  ] as const)(
    'checks $checkedCount of many concurrent logins that have $outcome',
    async ({ outcome, checkedCount }) => {
      const { failures } = setUp();
      const logins = Array.from({ length: 10 * byName }, async (_, i) => {
        const report = await failures.attempt('ann', `10.0.${i % 3}.1`);
        await setImmediate();
        report(outcome);
      });
      const results = await Promise.allSettled(logins);
      expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(checkedCount);
    },
  );

  it('rejects logins when the wait queue is full', async () => {
    const { failures, attempt } = setUp();
    for (let i = 0; i < byName + loginsWaitingCountMax; i++) void failures.attempt('ann', '192.0.2.1');
    expect(await attempt('ann', '192.0.2.1')).toBe(overloaded);
  });

  it('tracks a bounded number of buckets, evicting the oldest', async () => {
    const { attempt } = setUp();
    for (let i = 0; i < accessLimits.failedLoginsRememberedCountMax; i++)
      await attempt(`u${i}`, `10.${i >> 8}.${i & 255}.1`);
    for (let i = 0; i < byName; i++) await attempt('ann', `11.0.${i}.1`);
    for (let i = 0; i < 1000; i++) await attempt(`v${i}`, `12.${i >> 8}.${i & 255}.1`);
    expect(await attempt('ann', '13.0.0.1')).toBe(overloaded);
  });
});
