// The name in which a file's link ends. `curl -O` saves a response under that segment without decoding it, so its
// percent-encoded form must be a valid file name.

import { posix } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { FileInfo } from '../../names/file/file-info.js';

/** The percent-encoded name in which a link ends: the longest file name of most file systems. */
const linkNameCharactersMax = 255;

/** The last segment of the file's name, shortened before its extension if necessary. Not encoded. */
export function linkNameOf({ fileId, name }: Pick<FileInfo, 'fileId' | 'name'>): string {
  const last = name.slice(name.lastIndexOf('/') + 1);
  // Clients would resolve `.` and `..` in a URL.
  if (/^\.*$/.test(last)) return fileId;
  const { name: stem, ext } = posix.parse(last);
  const start = longestStart(stem, linkNameCharactersMax - encodeURIComponent(ext).length);
  return start === '' ? longestStart(last, linkNameCharactersMax) : start + ext;
}

/** Throws `invalid_argument` unless a browser can save a download under this name. */
export function checkDownloadName(name: string): void {
  if (name.length <= linkNameCharactersMax && !/^\.*$|[/\\\p{Cc}\p{Cs}]/u.test(name)) return;
  const expected = `a file name of up to ${linkNameCharactersMax} characters, without slashes or control characters`;
  throw new CairnError('invalid_argument', `the name of a download must be ${expected}`);
}

function longestStart(text: string, encodedLengthMax: number): string {
  let [start, left] = ['', encodedLengthMax];
  for (const character of text) {
    left -= encodeURIComponent(character).length;
    if (left < 0) break;
    start += character;
  }
  return start;
}
