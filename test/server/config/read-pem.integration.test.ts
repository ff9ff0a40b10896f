import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readPasswordFile } from '../../../src/server/config/read-pem.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('read-pem');

function read(bytes: string | Uint8Array): string {
  const path = join(directory, 'password');
  writeFileSync(path, bytes);
  return readPasswordFile(path);
}

it.each(['', '\n', '\r', '\r\n', '\n\n', '\n  \n'])('reads a password that is followed by %j', (end) => {
  expect(read(`Zürich ${end}`)).toBe('Zürich ');
});

it('refuses a password that is not UTF-8, and does not quote it', () => {
  expect(() => read(Buffer.from('Zürich', 'latin1'))).toThrow(/password cannot be read: not UTF-8: save it as UTF-8$/);
});
