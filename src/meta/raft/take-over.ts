// How the metadata that a machine has kept alone becomes the state that a group begins with. The database is moved as it is, so
// that at any moment it is whole in one place or the other, and needs no second room on the disk.

import { dirname, join } from 'node:path';
import type { LevelDbOptions } from '../../lib/leveldb/level-db.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { KvState } from '../kv-state.js';
import { openLevelRowDb } from '../level-row-db.js';
import type { RowChange } from '../row-db.js';
import { encodeState, stateKey } from '../rows.js';

const takenName = 'taken-over';

export interface TakeOverDeps {
  readonly fs: FileSystem;
  /** The database of a `LevelKv`, which nobody has open. */
  readonly from: string;
  /** Where the group's state is kept. */
  readonly directory: string;
  /** What the group adds to the database. */
  readonly rows: readonly RowChange[];
  readonly level?: LevelDbOptions | undefined;
}

/** Moves the database. Until that has happened, the machine alone can still go on with it. Durable when it resolves. */
export async function takeOver({ fs, from, directory, rows, level }: TakeOverDeps): Promise<void> {
  const db = await openLevelRowDb(from, level);
  const state = await KvState.open(db);
  const { revision, compacted } = state;
  try {
    // No entry of the group's log has been applied to it yet.
    await db.write([...rows, { key: stateKey, value: encodeState({ revision, compacted, appliedIndex: 0 }) }]);
  } finally {
    await state.close();
  }
  await fs.rename(from, join(directory, takenName));
  await fs.syncDirectory(directory);
  await fs.syncDirectory(dirname(from));
}

/**
 * Makes a database that was moved into `directory` the one called `name` there. `announce` is called first: it records that this is
 * the database that counts. Does nothing if none was moved.
 */
export async function settleTaken(
  fs: FileSystem,
  directory: string,
  name: string,
  announce: () => Promise<void>,
): Promise<void> {
  if (!(await fs.list(directory)).includes(takenName)) return;
  await announce();
  await fs.removeDirectory(join(directory, name));
  await fs.rename(join(directory, takenName), join(directory, name));
  await fs.syncDirectory(directory);
}
