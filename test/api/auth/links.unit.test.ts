import { expect, it, onTestFinished } from 'vitest';
import { Links, linkSecondsMax } from '../../../src/api/auth/links.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import { password, testAccounts } from '../../support/accounts.js';

it('is valid until the link or the login of its maker expires', async () => {
  const { accounts, clock, signIn, add } = await testAccounts();
  onTestFinished(() => accounts.close());
  await add('ann', 'admin');
  const loginEnd = clock.now() + 1000 * accessLimits.refreshTokenSeconds;
  const { accessToken } = await signIn.login('ann', password, '');
  const caller = { authorization: `Bearer ${accessToken}`, address: '', certificateName: undefined };
  const maker = await accounts.authenticator.authenticate(caller);
  clock.pass(1000);
  const links = new Links({ accounts, clock });
  const validUntil = async (seconds: number) =>
    (await links.open((await links.sign(maker, { kind: 'blob', hash: '' }, seconds)).token)).validUntil;
  expect(await validUntil(5)).toBe(clock.now() + 5000);
  expect(await validUntil(linkSecondsMax)).toBe(loginEnd);
});
