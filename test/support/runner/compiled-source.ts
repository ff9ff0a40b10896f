// A vite plugin that resolves imports to the output of `tsc` where possible. Node loads that much faster than vite
// transforms the sources, and runs it faster too.

import { existsSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { projectRoot } from './project-root.js';

/** Modules that are patched under test (see cheap-passwords.ts), and their importers. */
const translated =
  /^(\.\.\/|server\/(compose\/(main-thread|accounts)|offline\/offline-accounts|server)\.|cli\/(admin\/(account-admin|token|user)|main|serve\/serve)\.)/;

export const compiledSource = {
  name: 'compiled-source',
  /** Must run before Vite's own plugins resolve to the sources. */
  enforce: 'pre' as const,
  resolveId(id: string, importer: string | undefined) {
    if (importer === undefined || !id.startsWith('.')) return undefined;
    const path = relative(join(projectRoot, 'src'), resolve(dirname(importer), id));
    const file = join(projectRoot, 'dist', path);
    return translated.test(path) || !existsSync(file) ? undefined : { id: file, external: true };
  },
};
