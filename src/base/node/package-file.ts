// Reads a file of an installed package, such as a WebAssembly module. The build replaces each call with the file's bytes
// (tools/build/embed-files.ts), so the arguments must be literals. An application's bundler would lose the file.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/** `path` is relative to the directory of the module that `specifier` resolves to. */
export function readPackageFile(specifier: string, path: string): Buffer {
  return readFileSync(join(dirname(createRequire(import.meta.url).resolve(specifier)), path));
}
