// In-flight calls end within a minute of a revocation, even on a server that did not perform it.

import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { namespacesOf } from '../../../src/api/auth/grants.js';
import { mintToken } from '../../../src/api/auth/mint-token.js';
import {
  authorizeName,
  forRequest,
  type Permission,
  type Principal,
  unrestrictedPrincipal,
} from '../../../src/api/auth/principal.js';
import {
  credentialsRecheckMilliseconds,
  type Readmit,
  RevocationWatch,
} from '../../../src/api/auth/revocation-watch.js';
import { accessTokenSeconds } from '../../../src/api/auth/sign-in.js';
import { CairnError } from '../../../src/base/errors.js';
import { basic, password, type TestAccounts, testAccounts } from '../../support/access/accounts.js';
import { ManualClock } from '../../support/time/manual-clock.js';

let test: TestAccounts;
let other: TestAccounts;
beforeEach(async () => {
  test = await testAccounts();
  await test.add('root', 'admin');
  await test.add('ann', 'writer');
  other = await testAccounts(test);
});
afterEach(() => Promise.all([test.accounts.close(), other.accounts.close()]));

const generation = () => 0;

/** Whether a call that is registered now has ended a minute later. */
async function endsInAMinute(
  principal: Principal,
  readmit: Readmit = other.accounts.authorizer.readmit,
  permission: Permission = 'write',
  isEndless = true,
): Promise<boolean> {
  const clock = new ManualClock();
  const end = vi.fn();
  new RevocationWatch({ clock, readmit, generation }).watch(principal, permission, end, { isEndless });
  for (let second = 0; second < 59; second++) {
    clock.advance(1000);
    await setImmediate();
  }
  expect(end.mock.calls.length).toBeLessThan(2);
  return end.mock.calls.length === 1;
}

async function admitAll(): Promise<Record<string, Principal>> {
  const admit = (authorization: string | undefined, certificateName?: string) =>
    other.accounts.authorizer.admit({ authorization, address: '', certificateName }, 'write');
  const request = { name: 'ann', label: '', operations: [], seconds: 7200 };
  return {
    password: await admit(basic('ann')),
    certificate: await admit(undefined, 'ann'),
    login: await admit(`Bearer ${(await test.signIn.login('ann', password, '')).accessToken}`),
    token: await admit(`Bearer ${(await mintToken(test.accounts, test.clock, unrestrictedPrincipal, request)).text}`),
  };
}

const all = ['password', 'certificate', 'login', 'token'];

it.each<[string, (admitted: Record<string, Principal>) => unknown, string[]]>([
  ['the expiry of an access token', () => test.clock.pass(2000 * accessTokenSeconds), []],
  ['the expiry of a token', () => test.clock.pass(7_200_000), ['token']],
  ['a revocation', ({ token }) => test.accounts.accountStore.revokeToken('ann', token!.session!.id), ['token']],
  ['a logout', ({ login }) => test.signIn.logoutOf(login!), ['login']],
  ['a new key', () => test.accounts.rotateKey(0), ['login', 'token']],
  [
    'a new password',
    async () => test.accounts.accountStore.setPassword('ann', await test.accounts.hasher.hash('another horse')),
    ['password', 'login'],
  ],
  ['a role change that keeps the permission', () => test.accounts.accountStore.setRoles('ann', ['admin']), []],
  ['a role change that loses the permission', () => test.accounts.accountStore.setRoles('ann', ['reader']), all],
  [
    'another account of the same name',
    async () => {
      await test.accounts.accountStore.remove('ann');
      test.clock.pass(1);
      await test.add('ann', 'writer');
    },
    all,
  ],
])('ends the right calls after %s', async (_, change, want) => {
  const admitted = await admitAll();
  await change(admitted);
  const ended: string[] = [];
  for (const kind of all) if (await endsInAMinute(admitted[kind]!)) ended.push(kind);
  expect(ended).toEqual(want);
});

const admitAnn = async (permission: Permission, authorization = basic('ann')) =>
  forRequest(
    await other.accounts.authorizer.admit({ authorization, address: '', certificateName: undefined }, permission),
    permission,
  );

it.each<[string, (principal: Principal) => unknown, boolean]>([
  ['no name yet', () => {}, false],
  ['a name of that namespace', (principal) => authorizeName(principal, 'read', 'team/a'), false],
  ['a folder of that namespace', (principal) => namespacesOf(principal, 'read', 'team/a/'), false],
  ['another name', (principal) => authorizeName(principal, 'read', 'other/a'), true],
  ['all names', (principal) => namespacesOf(principal, 'read'), true],
  [
    'another name after very many',
    (principal) => {
      for (let index = 0; index <= 1000; index++)
        authorizeName(principal, 'read', index < 1000 ? `team/${index}` : 'other');
      expect(principal.call!.uses.length).toBeLessThan(100);
    },
    true,
  ],
])('narrows an account from a role to a namespace, beside a call that uses %s', async (_, use, ends) => {
  const principal = await admitAnn('read:name');
  use(principal);
  await other.accounts.accountStore.setGrant('ann', { namespace: 'team', operations: ['read'] });
  await other.accounts.accountStore.setRoles('ann', []);
  expect(await endsInAMinute(principal, undefined, 'read:name')).toBe(ends);
  if (!ends) expect(() => authorizeName(principal, 'read', 'other/b')).toThrow('lacks');
});

it.each<[string, (parentId: string) => unknown, boolean]>([
  ['nothing else', () => {}, false],
  ['the deletion of its record', () => mintShort(unrestrictedPrincipal), false],
  ['the expiry of its parent', () => test.clock.pass(7_200_000), false],
  ['the revocation of its parent', (id) => test.accounts.accountStore.revokeToken('ann', id), true],
  ['the loss of the role', () => test.accounts.accountStore.setRoles('ann', ['reader']), true],
  ['the removal of the account', () => test.accounts.accountStore.remove('ann'), true],
])('forgives a finite call the expiry of its token, and then sees %s', async (_, change, ends) => {
  const parent = (await admitAll()).token!;
  const principal = await admitAnn('write:name', `Bearer ${(await mintShort(parent)).text}`);
  authorizeName(principal, 'write', 'team/a');
  test.clock.pass(120_000);
  await change(parent.session!.id);
  expect(await endsInAMinute(principal, undefined, 'write:name', false)).toBe(ends);
  expect(await endsInAMinute(principal, undefined, 'write:name', true)).toBe(true);
});

/** The start of the watch on the accounts counts as a change. */
const untilFollowing = () => expect.poll(async () => (await admitAnn('write')).cachedUntil).toBeDefined();

function mintShort(creator: Principal) {
  const grants = [{ namespace: 'team', operations: ['write'] as const }];
  return mintToken(test.accounts, test.clock, creator, { name: 'ann', label: '', operations: [], grants, seconds: 60 });
}

it('rechecks a write before its bytes take effect, but only after a change', async () => {
  const { watch } = other.accounts.authorizer;
  const end = vi.fn();
  await untilFollowing();
  const write = watch(await admitAnn('write:name'), 'write:name', end);
  expect(write.confirm()).toBeUndefined();
  await other.accounts.accountStore.setGrant('ann', { namespace: 'team', operations: ['read'] });
  await expect(write.confirm()).resolves.toBeUndefined();
  await other.accounts.accountStore.setRoles('ann', []);
  await expect(write.confirm()).rejects.toMatchObject({ code: 'permission_denied' });
  expect(write.confirm).toThrow('lacks');
  expect(end).toHaveBeenCalledOnce();
});

it('rechecks a write whose rights have changed during its admission', async () => {
  await untilFollowing();
  other.accounts.authenticator.forget('ann');
  const admitting = admitAnn('write:name');
  other.accounts.authenticator.forget('root');
  const write = other.accounts.authorizer.watch(await admitting, 'write:name', () => {});
  await expect(write.confirm()).resolves.toBeUndefined();
  expect(write.confirm()).toBeUndefined();
});

it('lets the bytes of a write wait only once for metadata that is unreachable', async () => {
  let count = 0;
  const deps = {
    clock: new ManualClock(),
    readmit: () => Promise.reject(new Error('no leader')),
    generation: () => count++,
  };
  const write = new RevocationWatch(deps).watch(unrestrictedPrincipal, 'write:name', () => {});
  await expect(write.confirm()).resolves.toBeUndefined();
  expect(write.confirm()).toBeUndefined();
});

it('ends a call that began before the first account', async () => {
  expect(await endsInAMinute(unrestrictedPrincipal)).toBe(true);
});

it('ends calls while the metadata is unreachable, but tolerates one failure', async () => {
  const failure = new CairnError('unavailable', 'no leader');
  expect(await endsInAMinute(unrestrictedPrincipal, () => new Promise(() => {}))).toBe(true);
  expect(await endsInAMinute(unrestrictedPrincipal, () => Promise.reject(failure))).toBe(true);
  expect(
    await endsInAMinute(unrestrictedPrincipal, vi.fn<Readmit>(async (same) => same).mockRejectedValueOnce(failure)),
  ).toBe(false);
});

it('lets a finite call outlast an outage, and then still ends it for a revocation', async () => {
  const [clock, end] = [new ManualClock(), vi.fn()];
  const readmit = vi.fn<Readmit>().mockRejectedValue(new CairnError('unavailable', 'no leader'));
  new RevocationWatch({ clock, readmit, generation }).watch(unrestrictedPrincipal, 'read:blob', end);
  for (let round = 0; round < 10; round++) clock.advance(credentialsRecheckMilliseconds);
  await setImmediate();
  expect(end).not.toHaveBeenCalled();
  readmit.mockRejectedValue(new CairnError('unauthenticated', 'revoked'));
  clock.advance(credentialsRecheckMilliseconds);
  await setImmediate();
  expect(end).toHaveBeenCalledOnce();
});

it('checks a caller once for all its calls, and not after they have ended', () => {
  const clock = new ManualClock();
  const readmit = vi.fn<Readmit>(async (same) => same);
  const watch = new RevocationWatch({ clock, readmit, generation });
  const watches = [1, 2, 3].map(() => watch.watch(unrestrictedPrincipal, 'read', () => {}));
  clock.advance(credentialsRecheckMilliseconds);
  for (const each of watches) each.stop();
  clock.advance(credentialsRecheckMilliseconds);
  expect(readmit).toHaveBeenCalledTimes(1);
});
