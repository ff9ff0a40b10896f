import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { signingKeyKey } from '../../../src/api/auth/account-records.js';
import type { Caller } from '../../../src/api/auth/credentials.js';
import { failedLoginByNameMilliseconds } from '../../../src/api/auth/failed-logins.js';
import { passwordHashesConcurrencyMax, passwordHashesWaitingCountMax } from '../../../src/api/auth/password-hasher.js';
import type { Operation, Permission } from '../../../src/api/auth/principal.js';
import { CairnError } from '../../../src/base/errors.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import {
  basic,
  HeldClock,
  memoryKv,
  password,
  type TestAccounts,
  testAccounts,
} from '../../support/access/accounts.js';

let test: TestAccounts;
let other: TestAccounts;
beforeEach(async () => {
  const shared = { kv: await memoryKv(), clock: new HeldClock(), outageGraceMilliseconds: 60_000 };
  test = await testAccounts(shared);
  // Another node over the same metadata.
  other = await testAccounts(shared);
  await test.add('root', 'admin');
  await test.add('ann', 'writer');
});
afterEach(async () => {
  await test.accounts.close();
  await other.accounts.close();
});

const caller = (authorization: string | undefined, certificateName?: string): Caller => ({
  authorization,
  address: '192.0.2.1',
  certificateName,
});
const nameOf = async (node: TestAccounts, authorization: string | undefined, certificateName?: string) =>
  (await node.accounts.authenticator.authenticate(caller(authorization, certificateName))).name;
const outcome = (node: TestAccounts, authorization: string) =>
  nameOf(node, authorization).catch((error: { code: string }) => error.code);

async function lasting(
  name: string,
  operations: Operation[],
  expiresAt?: number,
): Promise<{ id: string; text: string }> {
  const { accountStore, signed } = test.accounts;
  const { id } = await accountStore.createToken(name, { label: '', operations, expiresAt });
  const text = await signed.sign({ kind: 'token', name, id, turn: 0, expiresAt: expiresAt && expiresAt / 1000 });
  return { id, text: `Bearer ${text}` };
}

describe('authenticate', () => {
  it('accepts passwords, access tokens, long-lived tokens and certificates', async () => {
    const { accessToken } = await test.signIn.login('ann', password, '');
    expect(await nameOf(test, basic('ann'))).toBe('ann');
    expect(await nameOf(test, `Bearer ${accessToken}`)).toBe('ann');
    expect(await nameOf(test, (await lasting('ann', ['read'])).text)).toBe('ann');
    expect(await nameOf(test, undefined, 'ann')).toBe('ann');
  });

  it('accepts a token as the password under any name, with its limits, until it is revoked', async () => {
    const { id, text } = await lasting('ann', ['read']);
    const token = text.slice('Bearer '.length);
    for (const name of ['ann', 'root', '']) {
      const principal = await test.accounts.authenticator.authenticate(caller(basic(name, token)));
      expect([principal.name, [...principal.operations], principal.session?.id]).toEqual(['ann', ['read'], id]);
    }
    expect(await outcome(test, basic('ann', `${token.slice(0, -4)}AAAA`))).toBe('unauthenticated');
    await test.accounts.accountStore.revokeToken('ann', id);
    await expect.poll(() => outcome(test, basic('ann', token))).toBe('unauthenticated');
  });

  it.each([
    ['a wrong password', basic('ann', 'wrong horse')],
    ['an unknown name', basic('bob')],
    ['no credentials we know', 'Digest x'],
    ['a token of others', 'Bearer eyJhbGciOiJIUzI1NiJ9.e30.x'],
  ])('refuses %s', async (_, authorization) => {
    expect(await outcome(test, authorization)).toBe('unauthenticated');
  });

  it('rejects a certificate without an account, and missing credentials', async () => {
    await expect(nameOf(test, undefined, 'bob')).rejects.toMatchObject({ code: 'unauthenticated' });
    await expect(nameOf(test, undefined)).rejects.toMatchObject({ code: 'unauthenticated' });
  });

  it('does not fall back to a certificate when other credentials are wrong', async () => {
    await expect(nameOf(test, basic('root', 'wrong horse'), 'ann')).rejects.toMatchObject({ code: 'unauthenticated' });
  });

  it('returns synchronously from the cache', async () => {
    await nameOf(test, basic('ann'));
    expect(test.accounts.authenticator.authenticate(caller(basic('ann')))).not.toBeInstanceOf(Promise);
  });

  it('hashes a password once for concurrent requests', async () => {
    const most = passwordHashesConcurrencyMax + passwordHashesWaitingCountMax;
    const requested = Array.from({ length: 3 * most }, () => nameOf(test, basic('ann')));
    expect(new Set(await Promise.all(requested))).toEqual(new Set(['ann']));
  });

  it('caches a bounded number of credentials, evicting the oldest', async () => {
    const { authenticator } = test.accounts;
    const { text } = await lasting('ann', ['read']);
    // The same credentials, presented differently.
    const presented = (i: number) => caller(`Bearer${' '.repeat(i)}${text.slice(7)}`);
    const spellings = Math.floor(accessLimits.credentialCharactersMax / 2);
    const more = (await lasting('ann', ['read'])).text;
    for (let i = 0; i < accessLimits.credentialCacheCountMax; i++) {
      const authorization = i < spellings ? presented(i + 1) : caller(`${more}${' '.repeat(i - spellings)}`);
      await authenticator.authenticate(authorization);
    }
    expect(authenticator.authenticate(presented(1))).not.toBeInstanceOf(Promise);
    await authenticator.authenticate(presented(spellings + 1));
    expect(authenticator.authenticate(presented(2))).not.toBeInstanceOf(Promise);
    expect(authenticator.authenticate(presented(1))).toBeInstanceOf(Promise);
  });

  it("limits a token to its scope and its account's current permissions", async () => {
    const { text } = await lasting('ann', ['read', 'admin']);
    const { operations } = await test.accounts.authenticator.authenticate(caller(text));
    expect([...operations]).toEqual(['read']);
  });

  it('rejects expired tokens', async () => {
    const { text } = await lasting('ann', ['read'], test.clock.now() + 10_000);
    expect(await outcome(test, text)).toBe('ann');
    test.clock.pass(10_000);
    expect(await outcome(test, text)).toBe('unauthenticated');
  });
});

describe('revocation takes effect immediately', () => {
  const cases: { name: string; authorization: () => Promise<string>; take: (credentials: string) => Promise<void> }[] =
    [
      {
        name: 'a revoked token',
        authorization: async () => (await lasting('ann', ['read'])).text,
        take: async () => {
          const [token] = await test.accounts.accountStore.tokens('ann');
          await test.accounts.accountStore.revokeToken('ann', token!.id);
        },
      },
      {
        name: 'a changed password',
        authorization: async () => basic('ann'),
        take: async () =>
          test.accounts.accountStore.setPassword('ann', await test.accounts.hasher.hash('new password')),
      },
      {
        name: 'a login after its password was changed',
        authorization: async () => `Bearer ${(await test.signIn.login('ann', password, '')).accessToken}`,
        take: async () =>
          test.accounts.accountStore.setPassword('ann', await test.accounts.hasher.hash('new password')),
      },
      {
        name: 'a token whose key was rotated',
        authorization: async () => (await lasting('ann', ['read'])).text,
        take: () => test.accounts.rotateKey(0),
      },
      {
        name: 'a login whose key was deleted',
        authorization: async () => `Bearer ${(await test.signIn.login('ann', password, '')).accessToken}`,
        take: async (credentials) => {
          await test.kv.txn({ success: [{ kind: 'delete', range: { start: signingKeyKey } }] });
          await expect.poll(() => outcome(test, credentials)).toBe('unauthenticated');
        },
      },
      {
        name: 'a password of a removed account',
        authorization: async () => basic('ann'),
        take: () => test.accounts.accountStore.remove('ann'),
      },
      {
        name: 'a token of a removed and recreated account',
        authorization: async () => (await lasting('ann', ['read'])).text,
        take: async () => {
          await test.accounts.accountStore.remove('ann');
          await test.add('ann', 'writer');
        },
      },
    ];

  it.each(cases)('$name', async ({ authorization, take }) => {
    const credentials = await authorization();
    expect(await outcome(test, credentials)).toBe('ann');
    expect(await outcome(other, credentials)).toBe('ann');
    await take(credentials);
    expect(await outcome(test, credentials)).toBe('unauthenticated');
    // Another node sees the change too.
    await expect.poll(() => outcome(other, credentials)).toBe('unauthenticated');
  });

  it('for role changes, which also grant new permissions', async () => {
    const texts = [
      (await lasting('ann', ['read', 'write'])).text,
      `Bearer ${(await test.signIn.login('ann', password, '')).accessToken}`,
      basic('ann'),
    ];
    const rights = async (on: TestAccounts, text: string) => {
      return [...(await on.accounts.authenticator.authenticate(caller(text))).operations].join();
    };
    const all = (on: TestAccounts) => Promise.all(texts.map((text) => rights(on, text)));
    for (const on of [test, other])
      expect(await all(on)).toEqual(['read,write', ...Array(2).fill('read,write,delete')]);
    await test.accounts.accountStore.setRoles('ann', ['reader']);
    expect(await all(test)).toEqual(['read', 'read', 'read']);
    await expect.poll(() => all(other)).toEqual(['read', 'read', 'read']);
    await test.accounts.accountStore.setRoles('ann', ['writer']);
    expect(await all(test)).toEqual(['read,write', ...Array(2).fill('read,write,delete')]);
  });

  it('even during a concurrent lookup', async () => {
    const credentials = basic('ann');
    for (let i = 0; i < 20; i++) {
      const requested = outcome(test, credentials);
      const next = `password ${i}`;
      await Promise.all([
        requested,
        test.accounts.accountStore.setPassword('ann', await test.accounts.hasher.hash(next)),
      ]);
      expect(await outcome(test, credentials)).toBe('unauthenticated');
      test.clock.pass(failedLoginByNameMilliseconds);
      await test.accounts.accountStore.setPassword('ann', await test.accounts.hasher.hash(password));
    }
  });
});

describe('without accounts', () => {
  it('everything is allowed until the first account is created on any node', async () => {
    const shared = { kv: await memoryKv(), clock: new HeldClock() };
    const [here, there] = [await testAccounts(shared), await testAccounts(shared)];
    expect(await here.accounts.authorizer.admit(caller('nonsense'), 'admin')).toMatchObject({ name: '' });
    expect(here.accounts.exist()).toBe(false);
    await here.add('root', 'admin');
    expect(() => here.accounts.authorizer.admit(caller(undefined), 'read')).toThrow();
    await expect.poll(() => there.accounts.exist()).toBe(true);
    expect(await here.accounts.authorizer.admit(caller(undefined), 'public')).toMatchObject({ name: '', roles: [] });
    await here.accounts.close();
    await there.accounts.close();
  });
});

describe('while the database is away', () => {
  const admit = async (text: string, permission: Permission) =>
    test.accounts.authorizer.admit(caller(text), permission);
  const admits = (text: string, permission: Permission = 'read:blob') =>
    admit(text, permission).then(
      () => 'ok',
      ({ code }) => code,
    );

  const newToken = (expiresAt?: number) => lasting('ann', ['read', 'write'], expiresAt);

  /** Returns once the tokens are cached, and the watch has delivered their creation. */
  async function use(...texts: string[]): Promise<void> {
    const { authenticator } = test.accounts;
    const forgotten = vi.spyOn(authenticator, 'forget');
    await other.add('marker', 'reader');
    await expect.poll(() => forgotten).toHaveBeenCalledWith('marker');
    for (const text of texts) await admit(text, 'read');
  }

  function cutOff(get: () => Promise<never> = () => Promise.reject(new CairnError('unavailable', 'away'))): void {
    test.kv.get = get;
    test.accounts.authenticator.expireAll();
    test.accounts.authenticator.setFollowing(false);
  }

  it('admits verified credentials to blobs and metrics only, until the grace period ends', async () => {
    const [known, unknown] = [await newToken(), await newToken()];
    await use(known.text);
    cutOff();
    const principal = await admit(known.text, 'read:blob');
    expect(principal.cachedUntil).toBeUndefined();
    expect([await admits(known.text, 'read:metrics'), await admits(unknown.text)]).toEqual(['ok', 'unavailable']);
    for (const permission of ['read', 'read:name', 'read:report', 'write:blob'] as const) {
      expect(await admits(known.text, permission)).toBe('unavailable');
    }
    test.clock.pass(59_999);
    // A failed attempt to watch again does not extend the period.
    cutOff();
    await test.accounts.authorizer.readmit(principal, 'read:blob', false);
    test.clock.pass(1);
    expect([await admits(known.text), test.accounts.authenticator.isCutOff]).toEqual(['unavailable', true]);
    await expect(test.accounts.authorizer.readmit(principal, 'read:blob', false)).rejects.toThrow();
  });

  it('admits no token that has expired', async () => {
    const { text } = await newToken(test.clock.now() + 10_000);
    await use(text);
    cutOff();
    expect(await admits(text)).toBe('ok');
    test.clock.pass(10_000);
    expect(await admits(text)).not.toBe('ok');
  });

  it('admits no token of an account that has changed, and does not wait for the database', async () => {
    const { text } = await newToken();
    await use(text);
    test.accounts.authenticator.forget('ann');
    cutOff(() => new Promise(() => {}));
    expect(await admits(text)).toBe('unavailable');
  });
});
