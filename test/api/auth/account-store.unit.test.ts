import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { tokensPerAccountCountMax } from '../../../src/api/auth/account-store.js';
import type { Role } from '../../../src/api/auth/principal.js';
import { everyKey } from '../../../src/meta/keys.js';
import { password, type TestAccounts, testAccounts } from '../../support/access/accounts.js';

let test: TestAccounts;
beforeEach(async () => {
  test = await testAccounts();
});
afterEach(() => test.accounts.close());

const names = async () => (await test.accounts.accountStore.list({ limit: 100 })).map(({ name }) => name);
const coded = (code: string) => expect.objectContaining({ code });

describe('accounts', () => {
  it('are added, listed in order, and removed', async () => {
    await test.add('root', 'admin');
    await test.add('bob', 'reader', 'reader');
    await test.add('ann@example.com', 'writer');
    expect(await names()).toEqual(['ann@example.com', 'bob', 'root']);
    expect(await test.accounts.accountStore.get('bob')).toMatchObject({ name: 'bob', roles: ['reader'] });
    expect(
      (await test.accounts.accountStore.list({ after: 'ann@example.com', limit: 1 })).map(({ name }) => name),
    ).toEqual(['bob']);
    await test.accounts.accountStore.remove('bob');
    expect(await names()).toEqual(['ann@example.com', 'root']);
    expect(await test.accounts.accountStore.get('bob')).toBeUndefined();
  });

  it.each<{ name: string; roles: Role[]; code: string }>([
    { name: 'root', roles: ['reader'], code: 'already_exists' },
    { name: '', roles: ['reader'], code: 'invalid_argument' },
    { name: 'Ann', roles: ['reader'], code: 'invalid_argument' },
    { name: 'a/b', roles: ['reader'], code: 'invalid_argument' },
    { name: 'a:b', roles: ['reader'], code: 'invalid_argument' },
    { name: '.hidden', roles: ['reader'], code: 'invalid_argument' },
    { name: 'x'.repeat(65), roles: ['reader'], code: 'invalid_argument' },
  ])('refuses to add $name as $roles', async ({ name, roles, code }) => {
    await test.add('root', 'admin');
    await expect(test.add(name, ...roles)).rejects.toMatchObject({ code });
    expect(await names()).toEqual(['root']);
  });

  it('must start with an admin, and always keep one', async () => {
    await expect(test.add('bob', 'writer')).rejects.toEqual(coded('failed_precondition'));
    await test.add('root', 'admin');
    await test.add('bob', 'writer');
    await expect(test.accounts.accountStore.remove('root')).rejects.toEqual(coded('failed_precondition'));
    await expect(test.accounts.accountStore.remove('root', { evenTheLast: true })).rejects.toEqual(
      coded('failed_precondition'),
    );
    await test.add('second', 'admin');
    await test.accounts.accountStore.remove('root');
    await test.accounts.accountStore.remove('bob');
    await expect(test.accounts.accountStore.remove('second')).rejects.toEqual(coded('failed_precondition'));
    await test.accounts.accountStore.remove('second', { evenTheLast: true });
    expect(await names()).toEqual([]);
  });

  it('keep an admin when two admins remove each other', async () => {
    for (let i = 0; i < 10; i++) {
      for (const name of ['a', 'b']) if (!(await names()).includes(name)) await test.add(name, 'admin');
      await Promise.allSettled(['a', 'b'].map((name) => test.accounts.accountStore.remove(name)));
      expect(await names()).toHaveLength(1);
    }
  });

  it('can change roles, except for the last admin', async () => {
    const { accountStore } = test.accounts;
    await test.add('root', 'admin');
    await test.add('ann', 'writer');
    expect(await accountStore.setRoles('ann', ['reader', 'reader'])).toMatchObject({ name: 'ann', roles: ['reader'] });
    await expect(accountStore.setRoles('root', ['writer'])).rejects.toEqual(coded('failed_precondition'));
    expect(await accountStore.setRoles('ann', [])).toMatchObject({ roles: [] });
    await expect(accountStore.setRoles('unknown', ['reader'])).rejects.toEqual(coded('not_found'));
    expect(await accountStore.get('root')).toMatchObject({ roles: ['admin'] });
    await accountStore.setRoles('ann', ['admin', 'node']);
    expect(await accountStore.setRoles('root', ['reader'])).toMatchObject({ roles: ['reader'] });
    // The password is still the same.
    await test.accounts.checkPassword('ann', password, '');
  });

  it('keep an admin when two admins demote each other', async () => {
    for (const name of ['a', 'b']) await test.add(name, 'admin');
    for (let i = 0; i < 10; i++) {
      await Promise.allSettled(['a', 'b'].map((name) => test.accounts.accountStore.setRoles(name, ['reader'])));
      const admins = (await test.accounts.accountStore.list({ limit: 9 })).filter(({ roles }) =>
        roles.includes('admin'),
      );
      expect(admins).toHaveLength(1);
      for (const name of ['a', 'b']) await test.accounts.accountStore.setRoles(name, ['admin']);
    }
  });

  it('cannot be removed or changed if they do not exist', async () => {
    await expect(test.accounts.accountStore.remove('ann')).rejects.toEqual(coded('not_found'));
    await expect(test.accounts.accountStore.setPassword('ann', 'hash')).rejects.toEqual(coded('not_found'));
    await expect(test.accounts.accountStore.revokeToken('ann', 'id')).rejects.toEqual(coded('not_found'));
  });

  it('are removed with their logins and tokens', async () => {
    await test.add('root', 'admin');
    const { items: before } = await test.kv.range(everyKey);
    await test.add('ann', 'writer');
    await test.signIn.login('ann', password, '');
    await test.accounts.accountStore.createToken('ann', { label: 'ci', operations: ['read'], expiresAt: undefined });
    expect((await test.kv.range(everyKey)).items.length).toBe(before.length + 3);
    await test.accounts.accountStore.remove('ann');
    const { items } = await test.kv.range(everyKey);
    expect(items.map(({ key }) => Buffer.from(key).toString())).toEqual(
      before.map(({ key }) => Buffer.from(key).toString()),
    );
  });

  it('leave no password and no token in the metadata', async () => {
    await test.add('root', 'admin');
    const { accessToken, refreshToken } = await test.signIn.login('root', password, '');
    await test.accounts.accountStore.createToken('root', { label: 'ci', operations: ['read'], expiresAt: undefined });
    const { items } = await test.kv.range(everyKey);
    const stored = items.map(({ value }) => Buffer.from(value).toString()).join('\n');
    for (const secret of [password, accessToken, refreshToken]) expect(stored).not.toContain(secret);
  });
});

describe('long-lived tokens', () => {
  beforeEach(() => test.add('root', 'admin'));

  it('are created, listed and revoked', async () => {
    const { accountStore } = test.accounts;
    const first = await accountStore.createToken('root', {
      label: 'ci',
      operations: ['read', 'write'],
      expiresAt: undefined,
    });
    const second = await accountStore.createToken('root', {
      label: '',
      operations: [],
      expiresAt: test.clock.now() + 1000,
    });
    expect(await accountStore.token('root', first.id)).toMatchObject({ label: 'ci', operations: ['read', 'write'] });
    expect((await accountStore.tokens('root')).map(({ id }) => id).sort()).toEqual([first.id, second.id].sort());
    await accountStore.revokeToken('root', first.id);
    expect(await accountStore.tokens('root')).toMatchObject([{ id: second.id, expiresAt: test.clock.now() + 1000 }]);
    await expect(accountStore.revokeToken('root', first.id)).rejects.toEqual(coded('not_found'));
  });

  it('are deleted after expiry when the next one is created', async () => {
    const { accountStore } = test.accounts;
    const make = () =>
      accountStore.createToken('root', { label: '', operations: [], expiresAt: test.clock.now() + 1000 });
    await make();
    await make();
    test.clock.pass(1000);
    const { id } = await make();
    expect(await accountStore.tokens('root')).toMatchObject([{ id }]);
  });

  it('are bounded in number', async () => {
    const { accountStore } = test.accounts;
    const make = () => accountStore.createToken('root', { label: '', operations: [], expiresAt: undefined });
    for (let i = 0; i < tokensPerAccountCountMax; i++) await make();
    await expect(make()).rejects.toEqual(coded('no_space'));
  });
});
