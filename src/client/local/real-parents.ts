// Resolves the symbolic links of a path that need not exist.

import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';

/** Takes an absolute path, and leaves its last component as it is. */
export function withRealParents(path: string): string {
  const parent = dirname(path);
  return join(existsSync(parent) ? realpathSync(parent) : withRealParents(parent), basename(path));
}

/** Replaces a leading `~/`, which a shell leaves alone in quotes and after `--flag=`. */
export function expandHome(path: string): string {
  return path.replace(/^~(?=\/)/, () => homedir());
}
