// Checks for opening a LevelDB again after a failed write: whether the disk
// has room for that, and whether the database then holds what it held before.

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Level } from 'level';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';

export type LevelRows = Level<Uint8Array, Uint8Array>;

export interface LevelChange {
  readonly key: Uint8Array;
  /** Undefined if the row is deleted. */
  readonly value: Uint8Array | undefined;
}

/**
 * Fails with `no_space` if the disk has no room to open the database again. Opening it writes a table from
 * its logs, and a new list of its tables. Closed without that much room, the database could not even be read.
 */
export async function requireRoomToOpen(directory: string): Promise<void> {
  const names = (await readdir(directory)).filter((name) => /\.log$|^MANIFEST-/.test(name));
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(directory, name))).size));
  const needed = sizes.reduce((sum, size) => sum + size, limits.levelOpeningBytes);
  const { totalBytes, freeBytes } = await diskSpaceOf(directory);
  if (totalBytes > 0 && freeBytes < needed) {
    throw new CairnError('no_space', `opening ${directory} takes up to ${needed} bytes, and ${freeBytes} are free`);
  }
}

/** The rows of the failed write, and the last row of the write before it. */
export class RefusedRows {
  /** By key. `change` is undefined for a row that the failed write did not touch. */
  readonly #rows = new Map<string, { readonly key: Uint8Array; readonly change: LevelChange | undefined }>();
  #before: readonly (Uint8Array | undefined)[] | undefined;

  constructor(refused: readonly LevelChange[], answered: LevelChange | undefined) {
    if (answered !== undefined) this.#rows.set(nameOf(answered.key), { key: answered.key, change: undefined });
    for (const change of refused) this.#rows.set(nameOf(change.key), { key: change.key, change });
  }

  /** Must be called before the database is closed: until then it reads as if the failed write had never been tried. */
  async remember(db: LevelRows): Promise<void> {
    this.#before ??= await this.#read(db);
  }

  /** Undoes the failed write if it has reached the disk after all. `corrupt` when the database has lost rows that it held. */
  async takeBack(db: LevelRows): Promise<void> {
    const before = this.#before!;
    const now = await this.#read(db);
    if (now.every((value, i) => isSame(value, before[i]))) return;
    const rows = [...this.#rows.values()];
    const isDone = rows.every(({ change }, i) => isSame(now[i], change === undefined ? before[i] : change.value));
    if (!isDone)
      throw new CairnError('corrupt', 'it was opened again after a failed write, and lacks what was there before');
    const undo = rows.map(({ key }, i) => {
      const value = before[i];
      return value === undefined ? { type: 'del' as const, key } : { type: 'put' as const, key, value };
    });
    await db.batch(undo, { sync: true });
  }

  #read(db: LevelRows): Promise<(Uint8Array | undefined)[]> {
    return db.getMany([...this.#rows.values()].map(({ key }) => key));
  }
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}

function isSame(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
