// The project's own files as data, for the tests of the manual and of the deployment files.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from './project-root.js';

/** The folders of the project. Everything else in a checkout is generated, or belongs to the developer. */
const projectFolders = [
  '.ci',
  '.github',
  'bench',
  'bin',
  'deploy',
  'docs',
  'examples',
  'proto',
  'sdk',
  'src',
  'test',
  'tools',
];

/** Paths of all files of the project, from its root. */
export function projectFiles(): string[] {
  const inRoot = readdirSync(projectRoot, { withFileTypes: true }).filter((entry) => entry.isFile());
  const inFolders = projectFolders.filter((folder) => existsSync(join(projectRoot, folder))).flatMap(filesBelow);
  return [...inRoot.map((entry) => entry.name), ...inFolders].sort();
}

/** Does not enter build output, which another test may be replacing. */
function filesBelow(folder: string): string[] {
  return readdirSync(join(projectRoot, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isFile()) return [path];
    return entry.isDirectory() && entry.name !== 'dist' ? filesBelow(path) : [];
  });
}

export function readProjectFile(path: string): string {
  return readFileSync(join(projectRoot, path), 'utf8');
}
