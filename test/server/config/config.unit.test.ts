import { describe, expect, it } from 'vitest';
import { defaultWorkers, serverConfig } from '../../../src/server/config/config.js';

describe('defaultWorkers', () => {
  it.each([
    [1, 0],
    [2, 2],
    [3, 3],
    [64, 4],
  ])('on %i processors: %i', (processors, want) => {
    expect(defaultWorkers(processors)).toBe(want);
  });

  it('applies only to cairn serve', () => {
    expect(serverConfig().workers).toBe(0);
  });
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
