// The second half of `npm run demo`: syncs and checks out a directory by running the real commands.

import { execFile } from 'node:child_process';
import { appendFile, cp } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { project } from '../project.js';

const run = promisify(execFile);
const cairn = join(project, 'bin/cairn');

export interface DemoTreesDeps {
  readonly url: string;
  /** Sample files; not modified. */
  readonly source: string;
  readonly scratch: string;
  readonly say: (line: string) => void;
}

export async function demoTrees({ url, source, scratch, say }: DemoTreesDeps): Promise<void> {
  const env = { ...process.env, CAIRN_SERVER: url, XDG_CACHE_HOME: join(scratch, 'cache') };
  const here = (text: string) => text.replaceAll(`${scratch}/`, '');
  /** Prints a command, runs it, prints its output, and returns its standard output. */
  const type = async (...args: string[]): Promise<string> => {
    say(`   $ cairn ${here(args.join(' '))}`);
    // `diff` exits with 1 if the trees differ.
    const { stdout, stderr } = await run(process.execPath, [cairn, ...args], { env }).catch((error) => {
      if (args[0] === 'diff' && error.code === 1) return error as { stdout: string; stderr: string };
      throw error;
    });
    for (const line of `${stdout}${stderr}`.trimEnd().split('\n')) say(`     ${here(line)}`);
    return stdout.trim();
  };

  const work = join(scratch, 'work');
  await cp(source, work, { recursive: true });
  say('9. Sync a directory: one digest identifies all of it');
  const first = await type('sync', work);
  say('10. Change one file and sync again: only that file and a few tree nodes are uploaded');
  await appendFile(join(work, 'base', 'clock.ts'), '// later\n');
  const second = await type('sync', work);
  await type('diff', first, second);
  say('11. Check the first tree out elsewhere, and compare');
  const copy = join(scratch, 'copy');
  await type('checkout', first, copy);
  await type('verify', first, copy);
}
