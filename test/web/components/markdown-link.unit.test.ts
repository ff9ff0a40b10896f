import { expect, it } from 'vitest';
import { anchorOf, resolveLink } from '../../../src/web/components/markdown-link.js';

it.each([
  ['https://example.com/a#b', { url: 'https://example.com/a#b' }],
  ['./my%20plan.md?raw#Top', { path: 'a/b/my plan.md', anchor: 'top' }],
  ['../100%.png', { path: 'a/100%.png', anchor: '' }],
  ['/c/', { path: 'c', anchor: '' }],
  ['#here', { path: 'a/b/README.md', anchor: 'here' }],
  ['../../../outside.md', undefined],
  ['javascript:alert(1)', undefined],
  [' java\tscript:alert(1)', undefined],
  ['data:text/html,a', undefined],
  ['//example.com/a', undefined],
])('resolves %s', (href, want) => {
  expect(resolveLink(href, 'a/b/README.md')).toEqual(want);
});

it('derives an anchor from a heading', () => {
  expect(anchorOf('Files, trees and --max-size 缓存')).toBe('files-trees-and---max-size-缓存');
});
