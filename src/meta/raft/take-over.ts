// Adopts a single-node metadata database as the initial state of a Raft group. The database is renamed, not copied, so
// it is always complete in one place or the other, and needs no extra disk space.

import { dirname, join } from 'node:path';
import type { FileSystem } from '../../lib/log/file-system.js';
import { KvState } from '../kv-state.js';
import type { RowChange, RowDb } from '../row-db.js';
import { encodeState, stateKey } from '../rows.js';

const takenName = 'taken-over';

export interface TakeOverDeps {
  readonly fs: FileSystem;
  /** The directory of a `LevelKv` database, which must not be open. */
  readonly from: string;
  /** The directory of the group's state. */
  readonly directory: string;
  /** The rows that the group adds to the database. */
  readonly rows: readonly RowChange[];
  readonly openDb: (directory: string) => Promise<RowDb>;
}

/** Moves the database. Until the rename, it is still usable by a single node. Durable when it resolves. */
export async function takeOver({ fs, from, directory, rows, openDb }: TakeOverDeps): Promise<void> {
  const db = await openDb(from);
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
 * Completes an adoption by renaming the moved database to `name`. First calls `announce`, which must record it as the
 * active database. Does nothing if no database was moved. Durable when it resolves.
 */
export async function finishTakeOver(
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
