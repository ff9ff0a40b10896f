// Verifies the files of a closed LevelDB, and provides it for reading. Opening a LevelDB modifies it, so the caller
// gets a copy, with links to the large files.

import { mkdir, rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { makeScratchDirectory } from '../../../base/node/scratch-directory.js';
import { checkLevelFiles, copyLevelFiles } from '../../../lib/leveldb/level-files.js';
import type { CheckDeps, Finding } from './finding.js';

/** If the files are damaged, reports them and returns undefined, since LevelDB's behavior would be unpredictable. */
export async function withLevelView<T>(
  { data, wasClosed, report }: CheckDeps,
  directory: string,
  whenDamaged: Pick<Finding, 'advice' | 'isDerived'>,
  read: (copy: string) => Promise<T>,
): Promise<T | undefined> {
  const flaws = await checkLevelFiles(directory, wasClosed);
  for (const { path, what } of flaws) report({ where: relative(data, path), what, ...whenDamaged });
  if (flaws.length > 0) return undefined;
  const scratch = await makeScratchDirectory({ lastResort: data });
  try {
    const copy = join(scratch, 'level');
    await mkdir(copy);
    await copyLevelFiles(directory, copy);
    return await read(copy);
  } finally {
    await rm(scratch, { recursive: true });
  }
}
