import { expect, it, onTestFinished } from 'vitest';
import { Links, type LinkTarget, linkSecondsMax } from '../../../src/api/auth/links.js';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import { password, testAccounts } from '../../support/access/accounts.js';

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

it('is the same throughout a period if it is stable, and never lasts longer than requested', async () => {
  const { accounts, clock } = await testAccounts();
  onTestFinished(() => accounts.close());
  const links = new Links({ accounts, clock });
  const sign = (seconds = 150) =>
    links.sign(unrestrictedPrincipal, { kind: 'blob', hash: '' }, seconds, undefined, 100);
  const first = await sign();
  expect(first.expiresAt).toBe(clock.now() + 150_000);
  clock.pass(99_999);
  expect(await sign()).toEqual(first);
  clock.pass(1);
  expect((await sign()).expiresAt).toBe(first.expiresAt + 100_000);
  await expect(sign(100)).rejects.toMatchObject({ code: 'invalid_argument' });
});

it.each<LinkTarget>([
  { kind: 'upload', hash: '', size: 1 },
  { kind: 'uploadFile', name: 'a', bytesMax: 1, contentType: undefined, overwrite: false },
])('cannot be stable if it uploads: $kind', async (target) => {
  const { accounts, clock } = await testAccounts();
  onTestFinished(() => accounts.close());
  const links = new Links({ accounts, clock });
  const sign = (stableSeconds: number) => links.sign(unrestrictedPrincipal, target, 150, undefined, stableSeconds);
  await expect(sign(0)).resolves.toHaveProperty('token');
  await expect(sign(100)).rejects.toMatchObject({ code: 'invalid_argument' });
});
