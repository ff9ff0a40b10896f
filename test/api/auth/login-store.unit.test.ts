import { expect, it } from 'vitest';
import { LoginStore } from '../../../src/api/auth/login-store.js';
import { systemRandom } from '../../../src/base/random.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { testAccounts } from '../../support/access/accounts.js';

it('concurrent use of one refresh token revokes the login', async () => {
  const { accounts, kv, clock, add } = await testAccounts();
  await add('root', 'admin');
  let reading = 0;
  let release = () => {};
  const bothHaveRead = new Promise<void>((resolve) => {
    release = resolve;
  });
  const slow: KvStore = {
    ...kv,
    txn: (txn) => kv.txn(txn),
    async get(key, options) {
      const item = await kv.get(key, options);
      if (++reading === 2) release();
      await bothHaveRead;
      return item;
    },
  };
  const changed: string[] = [];
  const accountStore = new LoginStore({
    kv: slow,
    clock,
    random: systemRandom,
    onChange: (name) => changed.push(name),
  });
  const { id } = await accounts.logins.begin((await accounts.accountStore.get('root'))!);
  const both = await Promise.allSettled([accountStore.advance('root', id, 0), accountStore.advance('root', id, 0)]);
  expect(both.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
  expect(await accounts.logins.get('root', id)).toBeUndefined();
  expect(changed).toEqual(['root', 'root']);
  await accounts.close();
});

it('a login fails if the account has changed since it was read', async () => {
  const { accounts, add } = await testAccounts();
  await add('root', 'admin');
  const account = (await accounts.accountStore.get('root'))!;
  await accounts.accountStore.setPassword('root', 'another hash');
  await expect(accounts.logins.begin(account)).rejects.toMatchObject({ code: 'conflict' });
  await accounts.close();
});
