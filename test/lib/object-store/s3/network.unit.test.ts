import { expect, it } from 'vitest';
import { readNetwork } from '../../../../src/lib/object-store/s3/network.js';

type Variables = Readonly<Record<string, string>>;

const read = (variables: Variables) =>
  readNetwork({ variables, profile: {}, services: {} }, { readTextFile: async () => undefined });

it.each<[string, Variables, string | undefined]>([
  ['https://store.test', {}, 'secure:1'],
  ['http://store.test', {}, 'plain:2'],
  ['https://store.test', { https_proxy: 'lower:3' }, 'lower:3'],
  ['https://[::1]', {}, undefined],
  ['https://store.test', { NO_PROXY: '*' }, undefined],
  ['https://a.store.test', { no_proxy: 'other, Store.test' }, undefined],
  ['https://store.test', { NO_PROXY: '.store.test:443' }, undefined],
  ['https://restore.test', { NO_PROXY: 'store.test,restore.test:80,' }, 'secure:1'],
  ['https://10.1.2.3', { NO_PROXY: 'fd00::/8,10.0.0.0/8' }, undefined],
  ['https://10.1.2.3', { NO_PROXY: '10.0.0.0/16' }, 'secure:1'],
])('the proxy for %s with %j is %s', async (origin, variables, want) => {
  const network = await read({ HTTPS_PROXY: 'http://secure:1', HTTP_PROXY: 'plain:2', ...variables });
  expect(network.proxyFor(new URL(origin))?.host).toBe(want);
});

it('refuses a missing CA bundle, and another kind of proxy without quoting it', async () => {
  const refusal = { code: 'invalid_argument', message: expect.not.stringContaining('secret') };
  await expect(read({ AWS_CA_BUNDLE: '/none' })).rejects.toMatchObject(refusal);
  const network = await read({ HTTPS_PROXY: 'socks5://me:secret@proxy' });
  expect(() => network.proxyFor(new URL('https://store.test'))).toThrow(expect.objectContaining(refusal));
});
