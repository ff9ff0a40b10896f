import { expect, it } from 'vitest';
import { parseProxyRange, TrustedProxies } from '../../../src/api/auth/trusted-proxies.js';

const proxies = new TrustedProxies(['10.0.0.0/24', '::1'].map(parseProxyRange));

it.each([
  ['10.0.1.1', '192.0.2.1', '10.0.1.1'],
  ['10.0.0.1', '192.0.2.9, 192.0.2.1', '192.0.2.1'],
  ['::1', '10.0.0.9, 192.0.2.1,::ffff:10.0.0.2', '192.0.2.1'],
  ['::1', '192.0.2.1:5000', '192.0.2.1'],
  ['::1', '[2001:DB8:0::1]:5000', '2001:db8::1'],
  ['::1', '192.0.2.1, unknown, 10.0.0.2', '10.0.0.2'],
  ['::1', '192.0.2.1, 1', '::1'],
  ['::1', '', '::1'],
  ['', '192.0.2.1', ''],
])('the client of %j with %j is %j', (peer, forwardedFor, want) => {
  expect(proxies.clientAddress(peer, forwardedFor)).toBe(want);
});

it.each(['', 'proxy', '10/8', '10.0.0.0/33', '10.0.0.0/', '0.0.0.0/0', '::/0'])('refuses the range %j', (text) => {
  expect(() => parseProxyRange(text)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
});
