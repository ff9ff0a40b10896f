import { expect, it } from 'vitest';
import { formatHash, parseHash } from '../../src/client/client.js';

const text = `blake3:${'0f'.repeat(32)}`;
const hash = parseHash(text);

it.each([{ given: hash }, { given: [...hash] }, { given: { hash, size: 5 } }, { given: text }])(
  'formats form %# of a hash',
  ({ given }) => {
    expect(formatHash(given as never)).toBe(text);
  },
);

it.each([{ digest: { hash, size: 5 } }, Promise.resolve(hash), 'hello', 5])('refuses %o', (given) => {
  expect(() => formatHash(given as never)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
});
