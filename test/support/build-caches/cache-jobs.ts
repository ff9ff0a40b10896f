// The working directories of CI jobs, for tests of cache entries.

import { createHash } from 'node:crypto';
import { lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { CairnClient } from '../../../src/client/client.js';
import { testDirectory } from '../servers/tiers.js';

export async function jobWith(files: Readonly<Record<string, string | Uint8Array>> = {}): Promise<string> {
  const cwd = await testDirectory();
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), content);
  }
  return cwd;
}

/** Describes everything below a directory, with times in whole seconds. */
export function listing(directory: string, { withTimes = true } = {}, below = ''): string[] {
  const bytesOf = (path: string) => Buffer.from(directory + path, 'latin1');
  const describe = (name: string) => {
    const path = `${below}/${name}`;
    const stats = lstatSync(bytesOf(path));
    const head = `${path} ${stats.mode.toString(8)} ${withTimes ? Math.floor(stats.mtimeMs / 1000) : ''}`;
    if (stats.isDirectory()) return [head, ...listing(directory, { withTimes }, path)];
    if (stats.isSymbolicLink()) return `${head} ${readlinkSync(bytesOf(path))}`;
    return `${head} ${stats.nlink} ${createHash('sha256')
      .update(readFileSync(bytesOf(path)))
      .digest('hex')}`;
  };
  return readdirSync(bytesOf(below), 'latin1').sort().flatMap(describe);
}

/** Saves a directory `deps` with one file. */
export async function saveDeps(client: CairnClient, key: string, content: string | Uint8Array = key) {
  return client.saveCache(key, ['deps'], { cwd: await jobWith({ 'deps/file': content }) });
}

/** Restores `deps` in a new job, and returns the key that was found. */
export async function restoredKey(client: CairnClient, key: string, ...fallbacks: string[]) {
  return (await client.restoreCache(key, ['deps'], { cwd: await jobWith(), fallbacks }))?.key;
}
