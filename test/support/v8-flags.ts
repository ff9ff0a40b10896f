// V8's settings for test processes and the servers that they start. Most of their code runs too briefly to repay the
// optimizing compiler, which by default takes a fifth of their CPU time.

import { join } from 'node:path';
import { projectRoot } from './project-root.js';

/** Where Node 22 and later keep the bytecode of the command. */
export const compileCache = join(projectRoot, 'dist-test/compile-cache');

const isNode20 = process.versions.node.startsWith('20.');

export const v8Flags: readonly string[] = [
  ...(isNode20 ? ['--interrupt-budget=500000', '--no-turbo-inlining'] : ['--invocation-count-for-turbofan=60000']),
  '--no-flush-bytecode',
  // As in `bin/cairn`.
  '--heap-growing-percent=300',
];
