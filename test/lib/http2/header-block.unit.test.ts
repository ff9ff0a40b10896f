import { describe, expect, it } from 'vitest';
import { HeaderBlock } from '../../../src/lib/http2/header-block.js';

describe('HeaderBlock', () => {
  it.each([
    ['a header that both sides know', { ':status': 200 }, '88'],
    ['a name that both sides know', { ':status': 201 }, '0803323031'],
    ['a name with a large number', { 'content-type': 'a/b' }, '0f1003612f62'],
    ['an unknown name', { ab: '' }, '0002616200'],
  ])('writes %s', (_, fields, hex) => {
    expect(Buffer.from(new HeaderBlock(fields).bytes).toString('hex')).toBe(hex);
  });

  it.each(['a\r\nb', 'a\0', '文'])('refuses the value %j', (value) => {
    expect(() => new HeaderBlock({ a: value })).toThrow();
  });
});
