// A row database on LevelDB, which one process at a time may open. The rows include secrets, so a new directory is
// accessible only to its owner.

import { chmod } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { storeLimits } from '../base/limits/store.js';
import { diskSpaceOf } from '../base/node/disk-space.js';
import { mib } from '../base/units.js';
import { LevelDb, type LevelDbOptions, type LevelReader } from '../lib/leveldb/level-db.js';
import { nodeFileSystem, privateFileSystem, promptReads } from '../lib/log/node-file-system.js';
import { HeadFilteredDb } from './head-filter.js';
import type { RowDb, RowReader } from './row-db.js';

/** Rows read synchronously instead of on the thread pool, if the disk is fast enough. */
const promptRowsCountMax = 16;
/** What LevelDB takes to find a row in memory, with cold processor caches. Only a longer time points to the disk. */
const rowLookupMicroseconds = 50;
/** LevelDB's write buffer. The disk reserve must hold the logs of two, besides those of the index. */
const kvWriteBufferBytes = 8 * mib;

/** Opens or creates the database. Throws `unavailable` if another process has it open, `corrupt` if it is damaged. */
export async function openLevelRowDb(directory: string, options?: LevelDbOptions): Promise<RowDb> {
  await nodeFileSystem.makeDirectory(dirname(directory));
  await privateFileSystem.makeDirectory(directory);
  const hasFullReserve =
    (await diskSpaceOf(directory)).totalBytes >= storeLimits.reserveBytes * storeLimits.reserveDiskDivisor;
  const writeBufferBytes = hasFullReserve ? kvWriteBufferBytes : undefined;
  const db = await LevelDb.open(directory, 'the metadata', { writeBufferBytes, ...options });
  await restrictFiles(directory);
  return new HeadFilteredDb({
    ...reader(db),
    async getMany(keys) {
      if (keys.length > promptRowsCountMax) return db.getMany(keys);
      return readNow(db, keys) ?? promptReads.handOver(() => db.getMany(keys));
    },
    async snapshot() {
      const snapshot = await db.snapshot();
      return { ...reader(snapshot), close: () => snapshot.close() };
    },
    write: (changes) =>
      db.write((set) => {
        for (const { key, value } of changes) set(key, value);
      }),
    async close() {
      await db.close();
      await restrictFiles(directory);
    },
  });
}

/**
 * Restricts the files to their owner. LevelDB creates them according to the umask; the directory's mode protects them,
 * but not file-by-file copies. Never fails: LevelDB may delete a file meanwhile, and some file systems have no modes.
 */
async function restrictFiles(directory: string): Promise<void> {
  const names = await privateFileSystem.list(directory).catch(() => []);
  await Promise.allSettled(names.map((name) => chmod(join(directory, name), 0o600)));
}

/**
 * Reads a few rows synchronously, like small blobs, since the thread pool costs several times as much. Returns
 * undefined if the read has to go to the thread pool.
 */
function readNow(db: LevelDb, keys: readonly Uint8Array[]): (Uint8Array | undefined)[] | undefined {
  const rows: (Uint8Array | undefined)[] = [];
  try {
    const read = () => rows.push(...keys.map((key) => db.getNow(key)));
    return promptReads.attempt(0, read, keys.length * rowLookupMicroseconds) === undefined ? undefined : rows;
  } catch {
    // The database may be reopening. The asynchronous path waits for that.
    return undefined;
  }
}

function reader(level: LevelReader): RowReader {
  return {
    getMany: (keys) => level.getMany(keys),
    cursor: (bounds, { keysOnly = false } = {}) => level.cursor({ values: !keysOnly, ...bounds }),
  };
}
