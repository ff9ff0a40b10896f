// Rows in LevelDB. One process holds the directory at a time. The rows include secrets, so a new directory is for its owner alone.

import { chmod } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { limits } from '../base/limits.js';
import { LevelDb, type LevelDbOptions, type LevelReader } from '../lib/leveldb/level-db.js';
import { nodeFileSystem, privateFileSystem, promptReads } from '../lib/log/node-file-system.js';
import type { RowDb, RowReader } from './row-db.js';

/** Makes the database if there is none. Throws `unavailable` while another process has it open, `corrupt` if it is damaged. */
export async function openLevelRowDb(directory: string, options?: LevelDbOptions): Promise<RowDb> {
  await nodeFileSystem.makeDirectory(dirname(directory));
  await privateFileSystem.makeDirectory(directory);
  const db = await LevelDb.open(directory, 'the metadata', options);
  await restrictFiles(directory);
  return {
    ...reader(db),
    async getMany(keys) {
      return readNow(db, keys) ?? db.getMany(keys);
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
  };
}

/**
 * LevelDB creates files by the umask, and the directory's mode is what protects them. Their own modes matter to copies that are made
 * file by file. Never fails: LevelDB may remove a file meanwhile, and some file systems have no modes.
 */
async function restrictFiles(directory: string): Promise<void> {
  const names = await privateFileSystem.list(directory).catch(() => []);
  await Promise.allSettled(names.map((name) => chmod(join(directory, name), 0o600)));
}

/**
 * Reads a few rows in this turn of the event loop, as small reads of blobs are, since a thread would cost several times as much.
 * Undefined for many rows, and when a thread has to do it.
 */
function readNow(db: LevelDb, keys: readonly Uint8Array[]): (Uint8Array | undefined)[] | undefined {
  if (keys.length > limits.promptRowsCountMax) return undefined;
  const rows: (Uint8Array | undefined)[] = [];
  try {
    const read = promptReads.attempt(0, () => {
      for (const key of keys) rows.push(db.getNow(key));
      return rows.length;
    });
    return read === undefined ? undefined : rows;
  } catch {
    // The database may be about to be opened again, which the other way waits for.
    return undefined;
  }
}

function reader(level: LevelReader): RowReader {
  return {
    getMany: (keys) => level.getMany(keys),
    cursor: (bounds, { keysOnly = false } = {}) => level.cursor({ values: !keysOnly, ...bounds }),
  };
}
