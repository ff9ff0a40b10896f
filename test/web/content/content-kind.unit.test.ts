import { expect, it } from 'vitest';
import { kindOfName } from '../../../src/web/content/content-kind.js';

it.each([
  ['photos/a.JPG', 'image'],
  ['song.opus', 'audio'],
  ['film.webm', 'video'],
  ['src/main.rs', 'text'],
  ['a.b/README', 'text'],
  ['archive.tar', 'unknown'],
  ['jpg/none', 'unknown'],
])('classifies %s as %s', (name, kind) => {
  expect(kindOfName(name)).toBe(kind);
});
