// Builds a second installation of the command in dist-test/, for tests that start it hundreds of times. It hashes
// passwords cheaply and can run many command lines in one process. vitest calls `setup` before the first test.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleCommand } from '../../../tools/build/command.js';
import { adjustableLimits } from './adjustable-limits.js';
import { cheapPasswords } from './cheap-passwords.js';
import { projectRoot } from './project-root.js';
import { compileCache, quickNode, v8Flags } from './v8-flags.js';

/** Runs before the launcher. */
const prelude = `
if (process.argv[2] === 'serve') {
  require('node:v8').setFlagsFromString('${v8Flags.join(' ')}');
}`;

/**
 * Does nothing if dist/ is missing or unchanged. `own-network.ts` starts vitest again while other tests run, and a
 * command started while its file is being copied would find it empty and exit silently.
 */
export async function setup(): Promise<void> {
  if (!existsSync(join(projectRoot, 'dist/cli/main.js'))) return;
  const home = join(projectRoot, 'dist-test');
  await bundleCommand(join(home, 'dist/bundle'), {
    more: [join(projectRoot, 'test/support/processes/resident-command.ts')],
    plugins: [cheapPasswords, adjustableLimits],
  });
  mkdirSync(join(home, 'bin'), { recursive: true });
  const original = (file: string) => readFileSync(join(projectRoot, file), 'utf8');
  const command = [...quickNode, join(home, 'bin/cairn')].map((word) => `'${word}'`).join(' ');
  const files = {
    cairn: `#!/bin/sh\nNODE_COMPILE_CACHE='${compileCache}' exec ${command} "$@"\n`,
    'package.json': original('package.json'),
    'bin/package.json': original('bin/package.json'),
    'bin/require-node.js': original('bin/require-node.js'),
    'bin/cairn': original('bin/cairn').replace("'use strict';", (directive) => directive + prelude),
  };
  for (const [file, text] of Object.entries(files)) {
    const path = join(home, file);
    if (!existsSync(path) || readFileSync(path, 'utf8') !== text) writeFileSync(path, text, { mode: 0o755 });
  }
}
