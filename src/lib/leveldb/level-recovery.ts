// Checks for reopening a LevelDB after a failed write: that the disk has space for it, and that the contents are
// unchanged afterwards.

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Level } from 'level';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import { mib } from '../../base/units.js';
import { isPermissionError } from './level-error.js';

/** More than any compaction writes. */
const ampleFreeBytes = 1024 * mib;

export type LevelRows = Level<Uint8Array, Uint8Array>;

export interface LevelChange {
  readonly key: Uint8Array;
  /** Undefined if the row is deleted. */
  readonly value: Uint8Array | undefined;
}

/** Whether a lack of space may have caused this error. LevelDB removes what it could not finish, which hides the cause. */
export async function mayBeFull(directory: string, error: CairnError): Promise<boolean> {
  if (error.code !== 'storage' || isPermissionError(error)) return error.code === 'no_space';
  const space = await diskSpaceOf(directory).catch(() => undefined);
  return space === undefined || space.freeBytes < ampleFreeBytes;
}

/**
 * Fails with `no_space` if the disk lacks the space to reopen the database, which writes a table from the logs and a
 * new manifest. If it were closed without that space, it could not even serve reads.
 */
export async function requireSpaceToOpen(directory: string): Promise<void> {
  const names = (await readdir(directory)).filter((name) => /\.log$|^MANIFEST-/.test(name));
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(directory, name))).size));
  const needed = sizes.reduce((sum, size) => sum + size, storeLimits.levelOpeningBytes);
  const { totalBytes, freeBytes } = await diskSpaceOf(directory);
  if (totalBytes > 0 && freeBytes < needed) {
    throw new CairnError('no_space', `opening ${directory} takes up to ${needed} bytes, and ${freeBytes} are free`, {
      reason: 'disk_failed',
    });
  }
}

/** The rows of the failed write, and the last row of the write before it. */
export class RefusedRows {
  /** By key. `change` is undefined for a row that the failed write did not touch. */
  readonly #rows = new Map<string, { readonly key: Uint8Array; readonly change: LevelChange | undefined }>();
  #before: readonly (Uint8Array | undefined)[] | undefined;

  constructor(refused: readonly LevelChange[], acknowledged: LevelChange | undefined) {
    if (acknowledged !== undefined)
      this.#rows.set(nameOf(acknowledged.key), { key: acknowledged.key, change: undefined });
    for (const change of refused) this.#rows.set(nameOf(change.key), { key: change.key, change });
  }

  /** Must be called before the database is closed: until then it reads as if the failed write had never been tried. */
  async remember(db: LevelRows): Promise<void> {
    this.#before ??= await this.#read(db);
  }

  /** Undoes the failed write if it did reach the disk. Fails with `corrupt` if the database has lost rows. */
  async takeBack(db: LevelRows): Promise<void> {
    const before = this.#before!;
    const now = await this.#read(db);
    if (now.every((value, i) => isSame(value, before[i]))) return;
    const rows = [...this.#rows.values()];
    const isDone = rows.every(({ change }, i) => isSame(now[i], change === undefined ? before[i] : change.value));
    if (!isDone) throw new CairnError('corrupt', 'the database lost rows when it was reopened after a failed write');
    const undo = rows.map(({ key }, i) => operationOf({ key, value: before[i] }));
    await db.batch(undo, { sync: true });
  }

  #read(db: LevelRows): Promise<(Uint8Array | undefined)[]> {
    return db.getMany([...this.#rows.values()].map(({ key }) => key));
  }
}

export function operationOf({ key, value }: LevelChange) {
  return value === undefined ? { type: 'del' as const, key } : { type: 'put' as const, key, value };
}

export function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}

export function isSame(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
