// Resolves the directory of a sync. Its caches are keyed by the real path.

import { realpathSync, statSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { unreadable } from '../local/file-chunks.js';

/** Throws `failed_precondition` unless the path leads to a directory. */
export function realDirectory(name: string): string {
  try {
    const directory = realpathSync(name);
    if (statSync(directory).isDirectory()) return directory;
  } catch (error) {
    throw unreadable(name, error);
  }
  throw new CairnError('failed_precondition', `${name} is not a directory`);
}
