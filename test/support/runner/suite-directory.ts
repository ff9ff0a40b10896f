// A temporary directory for all tests of a file.

import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll } from 'vitest';

/** Call it above the file's own `afterAll` hooks. They run in reverse order, so the directory is removed last. */
export function suiteDirectory(name: string): string {
  const directory = mkdtempSync(join(tmpdir(), `cairn-${name}-`));
  afterAll(() => rm(directory, { recursive: true, force: true }));
  return directory;
}
