import { expect, it } from 'vitest';
import { linkNameOf } from '../../../src/api/auth/link-name.js';

it.each([
  { name: 'web/a b.mp4', want: 'a b.mp4' },
  { name: 'web/.env', want: '.env' },
  { name: 'web/', want: 'f_1' },
  { name: 'web/..', want: 'f_1' },
  { name: `${'a'.repeat(300)}.tif`, want: `${'a'.repeat(251)}.tif` },
  { name: `${'图'.repeat(40)}.tif`, want: `${'图'.repeat(27)}.tif` },
  { name: '😀'.repeat(40), want: '😀'.repeat(21) },
  { name: `a.${'b'.repeat(300)}`, want: `a.${'b'.repeat(253)}` },
])('names the link of file %#', ({ name, want }) => {
  expect(linkNameOf({ fileId: 'f_1', name })).toBe(want);
});
