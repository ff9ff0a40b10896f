// Finds a file of an open LevelDB that is no longer in its directory. LevelDB would keep writing to a deleted log, and the next
// open would silently lack those writes.

import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { systemCode } from '../../base/node/system-error.js';
import type { LevelRows } from './level-recovery.js';

/** Identifies the directory's `LOCK`, which LevelDB keeps open. A copy of the directory has another. */
export async function lockIdentity(directory: string): Promise<string | undefined> {
  try {
    const { dev, ino } = await stat(join(directory, 'LOCK'), { bigint: true });
    return `${dev}:${ino}`;
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/** `lock` is the `lockIdentity` from the time of the open. The result is reliable only while no write is in flight. */
export async function findDisplacedFile(db: LevelRows, directory: string, lock: string | undefined) {
  const currentLock = await lockIdentity(directory);
  if (currentLock === undefined ? !existsSync(directory) : currentLock !== lock) return directory;
  const before = liveTables(db);
  const names = await readdir(directory);
  // A compaction may have replaced tables meanwhile.
  const after = new Set(liveTables(db));
  const numbers = new Set(names.map((name) => Number.parseInt(name, 10)));
  const table = before.find((number) => after.has(number) && !numbers.has(number));
  if (table !== undefined) return join(directory, `${String(table).padStart(6, '0')}.ldb`);
  if (!names.includes('CURRENT')) return join(directory, 'CURRENT');
  if (!names.some((name) => name.startsWith('MANIFEST-'))) return join(directory, 'MANIFEST-*');
  if (!names.some((name) => name.endsWith('.log'))) return join(directory, '*.log');
  return currentLock === lock ? undefined : join(directory, 'LOCK');
}

function liveTables(db: LevelRows): number[] {
  // `level` declares only the methods that it also has in browsers.
  const listing = (db as LevelRows & { getProperty(name: string): string }).getProperty('leveldb.sstables');
  return [...listing.matchAll(/^ (\d+):\d+\[/gm)].map(([, number]) => Number(number));
}
