// Makes a second installation of the command under dist-test/, for tests that start it hundreds of times: there passwords are cheap, and
// processes take one command line after another. vitest calls `setup` before the first test.

import { copyFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleCommand } from '../../src/cli/bundle.js';
import { cheapPasswords } from './cheap-passwords.js';
import { projectRoot } from './project-root.js';

/**
 * Does nothing when nothing is compiled, or nothing has changed. `own-network.ts` starts vitest again while other tests run, and a
 * command that starts while its file is being copied finds it empty, and ends without a word.
 */
export async function setup(): Promise<void> {
  if (!existsSync(join(projectRoot, 'dist/cli/main.js'))) return;
  const home = join(projectRoot, 'dist-test');
  await bundleCommand(join(home, 'dist/bundle'), {
    more: [join(projectRoot, 'test/support/resident-command.ts')],
    plugins: [cheapPasswords],
  });
  mkdirSync(join(home, 'bin'), { recursive: true });
  for (const file of ['package.json', 'bin/package.json', 'bin/cairn']) {
    const [original, copy] = [join(projectRoot, file), join(home, file)];
    if (!existsSync(copy) || !readFileSync(copy).equals(readFileSync(original))) copyFileSync(original, copy);
  }
}
