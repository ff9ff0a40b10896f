// Detection of case-insensitive file systems.

import { lstatSync } from 'node:fs';
import { entryPath, type SafeDirectory } from './safe-directory.js';

/** Names with equal results collide on a file system that ignores case or Unicode normalization. */
export function foldName(name: string): string {
  return name.normalize('NFD').toLowerCase().toUpperCase().normalize('NFC');
}

/** Probes case sensitivity with the directory's entries. Undefined if no entry is suitable. */
export function foldsCase(root: SafeDirectory): boolean | undefined {
  const { known } = root.list();
  for (const name of known.keys()) {
    const other = name.toUpperCase() === name ? name.toLowerCase() : name.toUpperCase();
    if (other === name || known.has(other)) continue;
    return lstatSync(entryPath(root.path, other), { throwIfNoEntry: false }) !== undefined;
  }
  return undefined;
}
