// The contents and edits of sdk/delta-cases.json, for the tests of deltas and for the benchmark of stored versions.

import { execFile } from 'node:child_process';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { mib } from '../../../src/base/units.js';
import { noise } from './edits.js';

/** `create` and `edits` are shell commands that write the file `content`. */
export interface EditedContent {
  readonly name: string;
  /** The program that the commands need. */
  readonly needs: string;
  readonly create: readonly string[];
  readonly edits: readonly string[];
}

/** Runs the commands in `cwd`. Returns a folder for each version, which has only the file `content`. */
export async function writeVersions({ create, edits }: EditedContent, cwd: string): Promise<string[]> {
  // Debian installs mke2fs in /usr/sbin, which is not on a user's PATH.
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin`, E2FSPROGS_FAKE_TIME: '1700000000' };
  const folders: string[] = [];
  await writeFile(join(cwd, 'noise'), noise(1, 16 * mib));
  for (const script of [create.join('\n'), ...edits]) {
    await promisify(execFile)('sh', ['-ec', script], { cwd, env });
    const folder = join(cwd, `version-${folders.length}`);
    await mkdir(folder);
    await copyFile(join(cwd, 'content'), join(folder, 'content'));
    folders.push(folder);
  }
  return folders;
}
