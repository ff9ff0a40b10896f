import { expect, it } from 'vitest';
import { serverConfig } from '../../../src/server/config/config.js';

it('has no workers by default: only `cairn serve` chooses some', () => {
  expect(serverConfig().workers).toBe(0);
});

it('has safe defaults, which settings override', () => {
  expect(serverConfig()).toMatchObject({
    listen: [{ protocol: 'all', host: '127.0.0.1', port: 9000 }],
    durability: 'disk',
    transportTokens: 'optional',
    corsOrigins: [],
    insecure: false,
  });
  expect(serverConfig({ insecure: true, data: '/x' })).toMatchObject({
    insecure: true,
    data: '/x',
    durability: 'disk',
  });
});
