// A plugin for vite: tests load what `tsc` has compiled, where there is a choice. Node reads that by itself, in a fraction of the
// time that vite takes to translate sources, and runs it faster.

import { existsSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { projectRoot } from './project-root.js';

/** Modules that are changed under test (see cheap-passwords.ts), and those that import them. */
const translated =
  /^(\.\.\/|server\/(compose\/main-thread|offline\/offline-accounts|server)\.|cli\/(admin\/(account-admin|token|user)|demo\/demo|main|serve\/serve)\.)/;

export const compiledSource = {
  name: 'compiled-source',
  /** Vite's own plugins would find the sources first. */
  enforce: 'pre' as const,
  resolveId(id: string, importer: string | undefined) {
    if (importer === undefined || !id.startsWith('.')) return undefined;
    const path = relative(join(projectRoot, 'src'), resolve(dirname(importer), id));
    const file = join(projectRoot, 'dist', path);
    return translated.test(path) || !existsSync(file) ? undefined : { id: file, external: true };
  },
};
