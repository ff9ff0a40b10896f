import { expect, it } from 'vitest';
import { kindOf } from '../../../src/web/content/content-kind.js';

it.each([
  ['photos/a.JPG', 'image'],
  ['song.opus', 'audio'],
  ['film.webm', 'video'],
  ['src/main.rs', 'text'],
  ['a.b/README', 'text'],
  ['archive.tar', 'unknown'],
  ['jpg/none', 'unknown'],
])('classifies %s as %s', (name, kind) => {
  expect(kindOf({ name })).toBe(kind);
});

it.each([
  ['4f2a', 'image/jpeg', 'image'],
  ['4f2a', 'application/pdf', 'pdf'],
  ['4f2a', 'application/ld+json', 'text'],
  ['photo.txt', 'image/png', 'image'],
  ['notes.md', 'text/plain; charset=utf-8', 'markdown'],
  ['main.ts', 'video/mp2t', 'text'],
  ['log.csv.gz', 'text/csv', 'unknown'],
  ['photo.jpg', 'application/octet-stream', 'image'],
])('previews %s of the type %s as %s', (name, type, kind) => {
  expect(kindOf({ name, type })).toBe(kind);
});
