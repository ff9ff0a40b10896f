// Builds a second installation of the command in dist-test/, for tests that start it hundreds of times. It hashes
// passwords cheaply and can run many command lines in one process. vitest calls `setup` before the first test.

import { copyFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleCommand } from '../../src/cli/bundle.js';
import { cheapPasswords } from './cheap-passwords.js';
import { projectRoot } from './project-root.js';

/**
 * Does nothing if dist/ is missing or unchanged. `own-network.ts` starts vitest again while other tests run, and a
 * command started while its file is being copied would find it empty and exit silently.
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
