// V8's settings for test processes and the servers that they start. Most of their code runs too briefly to repay the
// optimizing compiler, which by default takes a fifth of their CPU time.

import { join } from 'node:path';
import { projectRoot } from './project-root.js';

/** Where Node keeps the bytecode of the command. */
export const compileCache = join(projectRoot, 'dist-test/compile-cache');

/** A running process may still set these. */
export const v8Flags: readonly string[] = [
  '--invocation-count-for-maglev=3000',
  '--invocation-count-for-turbofan=60000',
  '--no-flush-bytecode',
  '--heap-growing-percent=300',
];

export const testProcessFlags: readonly string[] = [
  // Garbage collection takes a quarter of the tests' CPU time with a young generation of 16 MiB, and helper threads.
  '--max-semi-space-size=32',
  '--single-threaded-gc',
  '--min-semi-space-size=8',
  ...v8Flags,
];

/** Flags invalidate the precompiled code of Node's own modules. The official builds have such code; conda-forge's do not. */
const isPrecompiled = process.features.cached_builtins;

/** Starts Node for a command. */
export const quickNode: readonly string[] = [process.execPath, ...(isPrecompiled ? [] : testProcessFlags)];
