import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Accounts, openAccounts } from '../../../src/api/auth/accounts.js';
import { mintToken } from '../../../src/api/auth/mint-token.js';
import {
  anonymousPrincipal,
  type Operation,
  type Permission,
  unrestrictedPrincipal,
} from '../../../src/api/auth/principal.js';
import { TokenCache } from '../../../src/api/auth/token-cache.js';
import { errorCode } from '../../../src/base/errors.js';
import { systemRandom } from '../../../src/base/random.js';
import { HeldClock, memoryKv, password } from '../../support/access/accounts.js';
import { cheapCost } from '../../support/runner/cheap-passwords.js';
import { settle } from '../../support/time/settle.js';

let accounts: Accounts;
let clock: HeldClock;
let cache: TokenCache;
/** Calls to the main thread. */
let callCount: number;
/** Delays the main thread's responses. */
let delivered: Promise<void> | undefined;

beforeEach(async () => {
  let generation = 0;
  [clock, callCount, delivered] = [new HeldClock(), 0, undefined];
  accounts = await openAccounts({
    kv: await memoryKv(),
    clock,
    random: systemRandom,
    passwordCost: cheapCost,
    logger: { error: () => {}, warn: () => {} },
    onInvalidate: () => generation++,
  });
  const passwordHash = await accounts.hasher.hash(password);
  await accounts.accountStore.add({ name: 'root', roles: ['admin'], passwordHash, email: '' });
  await accounts.accountStore.add({ name: 'ann', roles: ['writer'], passwordHash, email: '' });
  cache = new TokenCache({
    async admit(caller, permission) {
      const principal = await accounts.authorizer.admit(caller, permission);
      callCount++;
      await delivered;
      return structuredClone(principal);
    },
    random: systemRandom,
    generation: () => generation,
    clock,
  });
});
afterEach(() => accounts.close());

const admit = (authorization: string, permission: Permission = 'read') =>
  cache.admit({ authorization, address: '127.0.0.1', certificateName: undefined }, permission);

async function outcome(authorization: string, permission?: Permission): Promise<string> {
  try {
    return (await admit(authorization, permission)).name;
  } catch (error) {
    return errorCode(error);
  }
}

async function newToken(operations: Operation[] = []) {
  const { text, token } = await mintToken(accounts, clock, unrestrictedPrincipal, {
    name: 'ann',
    label: '',
    operations,
    seconds: 60,
  });
  return { header: `Bearer ${text}`, id: token.id };
}

/** The watch of the metadata reports the creation of the token a little later, which invalidates the cache once more. */
async function cachedToken(operations?: Operation[]) {
  const token = await newToken(operations);
  await settle();
  await vi.waitFor(async () => {
    await admit(token.header);
    expect(admit(token.header)).not.toBeInstanceOf(Promise);
  });
  return token;
}

it('admits a cached token without the main thread, and only for its operations', async () => {
  const { header } = await cachedToken(['read']);
  callCount = 0;
  expect([await outcome(header), await outcome(header, 'write'), callCount]).toEqual(['ann', 'permission_denied', 0]);
});

it.each<{ name: string; change(id: string): unknown; want?: string }>([
  { name: 'its revocation', change: (id) => accounts.accountStore.revokeToken('ann', id) },
  { name: 'its expiry', change: () => clock.pass(60_000) },
  { name: 'the deletion of its account', change: () => accounts.accountStore.remove('ann') },
  { name: 'a key rotation', change: () => accounts.rotateKey(0) },
  {
    name: 'a change of roles',
    change: () => accounts.accountStore.setRoles('ann', ['reader']),
    want: 'permission_denied',
  },
])('refuses a cached token immediately after $name', async ({ change, want = 'unauthenticated' }) => {
  const { header, id } = await cachedToken();
  expect(await outcome(header, 'write')).toBe('ann');
  await change(id);
  expect(await outcome(header, 'write')).toBe(want);
});

it('does not reuse a result that a revocation has overtaken', async () => {
  const { header, id } = await newToken();
  await settle();
  const delivery = Promise.withResolvers<void>();
  delivered = delivery.promise;
  const first = outcome(header);
  await expect.poll(() => callCount).toBe(1);
  await accounts.accountStore.revokeToken('ann', id);
  await settle();
  delivery.resolve();
  expect([await first, await outcome(header)]).toEqual(['ann', 'unauthenticated']);
});

it('caches nothing while the main thread cannot watch the accounts', async () => {
  const { header } = await cachedToken();
  accounts.authenticator.setFollowing(false);
  callCount = 0;
  expect([await outcome(header), await outcome(header), callCount]).toEqual(['ann', 'ann', 2]);
});

it('caches a password, and a certificate, apart from all other credentials', async () => {
  const header = `Basic ${btoa(`ann:${password}`)}`;
  const certified = (certificateName?: string) =>
    cache.admit({ authorization: undefined, address: '', certificateName }, 'read');
  await Promise.all([admit(header), certified('root')]);
  expect([admit(header), certified('root')]).toMatchObject([{ name: 'ann' }, { name: 'root' }]);
  for (const other of [`Basic ${btoa('ann:wrong password')}`, 'certificate root', '']) {
    expect(await outcome(other)).toBe('unauthenticated');
  }
  await expect(certified()).rejects.toMatchObject({ code: 'unauthenticated' });
});

it('admits a public request as the anonymous principal itself, so that the limits for strangers apply', () => {
  const worker = new TokenCache({
    admit: async () => structuredClone(anonymousPrincipal),
    random: systemRandom,
    generation: () => 0,
    clock: { now: () => 0 },
  });
  expect(worker.admit({ authorization: undefined, address: '127.0.0.1', certificateName: undefined }, 'public')).toBe(
    anonymousPrincipal,
  );
});
