import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { emailCharactersMax } from '../../../src/api/auth/account-store.js';
import type { Caller } from '../../../src/api/auth/credentials.js';
import {
  failedLoginByNameMilliseconds,
  failedLoginsByAddressCountMax,
  failedLoginsByNameCountMax,
} from '../../../src/api/auth/failed-logins.js';
import { loginsPerAccountCountMax } from '../../../src/api/auth/login-store.js';
import { passwordCheck } from '../../../src/api/auth/password-check.js';
import { accessTokenSeconds } from '../../../src/api/auth/sign-in.js';
import { CairnError } from '../../../src/base/errors.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { systemRandom } from '../../../src/base/random.js';
import { password, type TestAccounts, testAccounts } from '../../support/access/accounts.js';

let test: TestAccounts;
beforeEach(async () => {
  test = await testAccounts({ registrationRole: 'reader' });
  await test.add('root', 'admin');
});
afterEach(() => test.accounts.close());

const bearer = (token: string): Caller => ({
  authorization: `Bearer ${token}`,
  address: '',
  certificateName: undefined,
});
const admit = async (token: string) => (await test.accounts.authorizer.admit(bearer(token), 'read')).name;
const refused = { code: 'unauthenticated' };

describe('a login', () => {
  it('issues an access token that expires', async () => {
    const { accessToken, expiresIn } = await test.signIn.login('root', password, '');
    expect(expiresIn).toBe(accessTokenSeconds);
    expect(await admit(accessToken)).toBe('root');
    test.clock.pass(expiresIn * 1000 - 1);
    expect(await admit(accessToken)).toBe('root');
    test.clock.pass(1);
    await expect(admit(accessToken)).rejects.toMatchObject(refused);
  });

  it.each([
    ['root', 'wrong horse'],
    ['root', ''],
    ['unknown', password],
    ['ROOT', password],
    ['auth/key', password],
    ['', ''],
    ['root', 'x'.repeat(protocolLimits.passwordCharactersMax + 1)],
  ])('is rejected with the same message: %j', async (name, secret) => {
    const error: Error = await test.signIn.login(name, secret, '192.0.2.1').catch((reason) => reason);
    expect(error).toMatchObject(refused);
    expect(error.message).toBe('wrong name or password');
  });

  it('is rate limited after too many failures, whether or not the account exists', async () => {
    for (const name of ['root', 'unknown']) {
      const codes: string[] = [];
      for (let i = 0; i <= failedLoginsByNameCountMax; i++) {
        codes.push(await test.signIn.login(name, `guess ${i}`, `10.0.0.${i}`).catch(({ code }) => code));
      }
      expect(codes.slice(-2)).toEqual(['unauthenticated', 'overloaded']);
      await expect(test.signIn.login(name, password, '10.9.9.9')).rejects.toMatchObject({ code: 'overloaded' });
    }
    test.clock.pass(failedLoginByNameMilliseconds);
    await test.signIn.login('root', password, '10.9.9.9');
  });

  const outcomeOf = (name: string, secret: string, address: string) =>
    test.signIn.login(name, secret, address).then(
      () => 'ok',
      ({ code }) => code,
    );

  it.each(['root', 'unknown'])(
    'counts and hashes a repeated wrong password for %s once, from any address',
    async (name) => {
      const many = Array.from({ length: 2 * failedLoginsByAddressCountMax }, (_, i) => `10.0.0.${i % 2}`);
      const outcomes = await Promise.all(many.map((address) => outcomeOf(name, 'old password', address)));
      const verify = vi.spyOn(test.accounts.hasher, 'verify');
      for (const address of many) outcomes.push(await outcomeOf(name, 'old password', address));
      expect(new Set(outcomes)).toEqual(new Set(['unauthenticated']));
      expect(verify).not.toHaveBeenCalled();
      for (const address of ['10.0.0.0', '10.9.9.9']) expect(await outcomeOf('root', password, address)).toBe('ok');
    },
  );

  it('accepts a refused password as soon as it is the right one', async () => {
    expect(await outcomeOf('ann', password, '')).toBe('unauthenticated');
    await test.add('ann', 'reader');
    expect(await outcomeOf('ann', password, '')).toBe('ok');
    expect(await outcomeOf('ann', 'next password', '')).toBe('unauthenticated');
    await test.accounts.accountStore.setPassword('ann', await test.accounts.hasher.hash('next password'));
    expect(await outcomeOf('ann', 'next password', '')).toBe('ok');
  });

  it('does not reveal to a locked-out caller which passwords were tried before', async () => {
    for (let i = 0; i < failedLoginsByNameCountMax; i++) await outcomeOf('root', `guess ${i}`, '10.0.0.1');
    for (const guess of ['guess 0', 'new guess']) expect(await outcomeOf('root', guess, '10.0.0.2')).toBe('overloaded');
  });

  it('is not counted as a failure if the server could not check it', async () => {
    const checkPassword = passwordCheck({
      accountStore: { get: () => Promise.reject(new CairnError('unavailable', 'the metadata is away')) },
      hasher: test.accounts.hasher,
      failures: test.accounts.failures,
      random: systemRandom,
    });
    for (let i = 0; i <= failedLoginsByAddressCountMax; i++) {
      await expect(checkPassword('root', password, '192.0.2.1')).rejects.toMatchObject({ code: 'unavailable' });
    }
    await test.signIn.login('root', password, '192.0.2.1');
  });

  it('revokes the oldest login at the limit', async () => {
    const first = await test.signIn.login('root', password, '');
    for (let i = 1; i < loginsPerAccountCountMax; i++) {
      test.clock.pass(1);
      await test.signIn.login('root', password, '');
    }
    expect(await admit(first.accessToken)).toBe('root');
    test.clock.pass(1);
    const last = await test.signIn.login('root', password, '');
    await expect(admit(first.accessToken)).rejects.toMatchObject(refused);
    expect(await admit(last.accessToken)).toBe('root');
  });
});

describe('a refresh token', () => {
  it('is exchanged for the next one, repeatedly', async () => {
    let { refreshToken } = await test.signIn.login('root', password, '');
    for (let i = 0; i < 5; i++) {
      test.clock.pass((accessLimits.refreshTokenSeconds - 1) * 1000);
      const next = await test.signIn.refresh(refreshToken);
      expect(await admit(next.accessToken)).toBe('root');
      ({ refreshToken } = next);
    }
  });

  it('revokes its login, and no other, when reused', async () => {
    const login = await test.signIn.login('root', password, '');
    const other = await test.signIn.login('root', password, '');
    const next = await test.signIn.refresh(login.refreshToken);
    await expect(test.signIn.refresh(login.refreshToken)).rejects.toMatchObject(refused);
    await expect(test.signIn.refresh(next.refreshToken)).rejects.toMatchObject(refused);
    for (const { accessToken } of [login, next]) await expect(admit(accessToken)).rejects.toMatchObject(refused);
    expect(await admit(other.accessToken)).toBe('root');
  });

  it('revokes its login when used twice concurrently', async () => {
    const { refreshToken } = await test.signIn.login('root', password, '');
    const both = await Promise.allSettled([test.signIn.refresh(refreshToken), test.signIn.refresh(refreshToken)]);
    const good = both.filter((each) => each.status === 'fulfilled');
    expect(good).toHaveLength(1);
    await expect(test.signIn.refresh(good[0]!.value.refreshToken)).rejects.toMatchObject(refused);
  });

  it('expires if unused', async () => {
    const { refreshToken } = await test.signIn.login('root', password, '');
    test.clock.pass(accessLimits.refreshTokenSeconds * 1000);
    await expect(test.signIn.refresh(refreshToken)).rejects.toMatchObject(refused);
  });

  it('is not interchangeable with an access token', async () => {
    const { accessToken, refreshToken } = await test.signIn.login('root', password, '');
    await expect(admit(refreshToken)).rejects.toMatchObject(refused);
    await expect(test.signIn.refresh(accessToken)).rejects.toMatchObject(refused);
  });
});

describe('a logout', () => {
  it('ends the login of a refresh token', async () => {
    const { accessToken, refreshToken } = await test.signIn.login('root', password, '');
    expect(await admit(accessToken)).toBe('root');
    await test.signIn.logout(refreshToken);
    await expect(admit(accessToken)).rejects.toMatchObject(refused);
    await expect(test.signIn.refresh(refreshToken)).rejects.toMatchObject(refused);
    await test.signIn.logout(refreshToken);
  });

  it("revokes the caller's login, and fails for password authentication", async () => {
    const { accessToken } = await test.signIn.login('root', password, '');
    await test.signIn.logoutOf(await test.accounts.authorizer.admit(bearer(accessToken), 'account'));
    await expect(admit(accessToken)).rejects.toMatchObject(refused);
    const byPassword = { name: 'root', roles: [], operations: new Set<never>(), session: undefined };
    await expect(test.signIn.logoutOf(byPassword)).rejects.toMatchObject({ code: 'failed_precondition' });
  });
});

describe('a registration', () => {
  const ann = { name: 'ann', password, email: 'ann@example.com', address: '192.0.2.1' };

  it('creates an account with the configured role', async () => {
    const { accessToken, account } = await test.signIn.register(ann);
    expect(account).toMatchObject({ name: 'ann', email: 'ann@example.com', roles: ['reader'] });
    expect(await admit(accessToken)).toBe('ann');
    await expect(test.signIn.register(ann)).rejects.toMatchObject({ code: 'already_exists' });
  });

  it.each([
    ['a short password', { ...ann, password: 'short' }],
    ['a bad name', { ...ann, name: 'Ann' }],
    ['a long address', { ...ann, email: 'x'.repeat(emailCharactersMax + 1) }],
  ])('is refused for %s', async (_, registration) => {
    await expect(test.signIn.register(registration)).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('is rate limited per address', async () => {
    const codes: unknown[] = [];
    for (let i = 0; i <= failedLoginsByAddressCountMax; i++) {
      codes.push(await test.signIn.register({ ...ann, name: `u${i}` }).catch(({ code }) => code));
    }
    expect(codes.filter((code) => code === 'overloaded')).toHaveLength(1);
  });

  it('is rejected if it is disabled or no admin exists yet', async () => {
    const closed = await testAccounts();
    await closed.add('root', 'admin');
    const empty = await testAccounts({ registrationRole: 'reader' });
    for (const { signIn, accounts } of [closed, empty]) {
      await expect(signIn.register(ann)).rejects.toMatchObject({ code: 'failed_precondition' });
      await accounts.close();
    }
  });
});
