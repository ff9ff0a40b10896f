// A large file of real machine code, from which tests and benchmarks cut build outputs.

import { readFileSync } from 'node:fs';

/** Some builds of Node have their code in a library. */
export function nodeCodePath(): string {
  const library = () => /\/.*\/libnode\.so.*/.exec(readFileSync('/proc/self/maps', 'utf8'))?.[0];
  return (process.platform === 'linux' && library()) || process.execPath;
}
