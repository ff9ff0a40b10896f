import { describe, expect, it } from 'vitest';
import { parseTreePath } from '../../../../src/api/http/trees/tree-path.js';
import { errorCode } from '../../../../src/base/errors.js';

describe('parseTreePath', () => {
  it.each([
    { text: '', names: [], endsInSlash: false },
    { text: '/', names: [], endsInSlash: true },
    { text: '/a/b', names: ['a', 'b'], endsInSlash: false },
    { text: '/a/b/', names: ['a', 'b'], endsInSlash: true },
    { text: '/%C3%A4%20%25/..a/...', names: ['ä %', '..a', '...'], endsInSlash: false },
    { text: '/%EF%BB%BFx', names: ['\ufeffx'], endsInSlash: false },
  ])('$text', ({ text, names, endsInSlash }) => {
    expect(parseTreePath(text)).toEqual({ names, endsInSlash });
  });

  it.each([
    { text: '/a//b', code: 'not_found' },
    { text: '//', code: 'not_found' },
    { text: '/./a', code: 'not_found' },
    { text: '/a/..', code: 'not_found' },
    { text: '/%2e%2E/a', code: 'not_found' },
    { text: '/a%2Fb', code: 'not_found' },
    { text: '/a%00', code: 'not_found' },
    { text: '/%', code: 'invalid_argument' },
    { text: '/%zz', code: 'invalid_argument' },
    { text: '/%ff', code: 'invalid_argument' },
    { text: '/%ED%A0%80', code: 'invalid_argument' },
  ])('refuses $text', ({ text, code }) => {
    let refusal: unknown;
    try {
      parseTreePath(text);
    } catch (error) {
      refusal = error;
    }
    expect(errorCode(refusal)).toBe(code);
  });
});
