// Verifies the checksums of the table files of open LevelDB databases, each once a day. LevelDB does not verify them on
// reads, so a damaged row could be mistaken for a deleted one.

import { basename } from 'node:path';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import { damagedTable, damageOfTable, type LevelFlaw, tablesIn } from '../../lib/leveldb/level-files.js';
import type { KnownMetadataStorage } from './known-metadata.js';

/** How often the metadata's LevelDB tables are reread to detect corruption on disk. */
export const tableCheckMilliseconds = 24 * 3_600_000;
/** The newest tables of the metadata are verified at each start, up to this size. */
const tableCheckAtStartBytesMax = 2 ** 25;
/** Delay before rereading a LevelDB table that looks damaged, since it may still be being written. */
export const tableRecheckMilliseconds = 1000;

export interface CheckedTablesDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly directories: () => Promise<readonly string[]>;
}

export class CheckedTables {
  /** When each table was last found intact, by path. */
  #checkedAt = new Map<string, number>();

  constructor(private readonly deps: CheckedTablesDeps) {}

  /** Throws `corrupt` if a table is damaged. Awaits `rest` after each table. Concurrent calls may read a table twice. */
  async refuseDamaged(rest: () => Promise<void>): Promise<void> {
    const { clock, directories } = this.deps;
    const checkedAt = new Map<string, number>();
    for (const directory of await directories()) {
      for (const path of await tablesIn(directory)) {
        const last = this.#checkedAt.get(path) ?? Number.NEGATIVE_INFINITY;
        const isDue = clock.monotonic() - last >= tableCheckMilliseconds;
        if (isDue) {
          await this.#refuse(path);
          // Recorded now, so that a retry after a later damaged table does not read this one again.
          this.#checkedAt.set(path, clock.monotonic());
          await rest();
        }
        checkedAt.set(path, isDue ? clock.monotonic() : last);
      }
    }
    this.#checkedAt = checkedAt;
  }

  async #refuse(path: string): Promise<void> {
    try {
      if ((await damageOfTable(path)) === undefined) return;
      await sleep(this.deps.clock, tableRecheckMilliseconds);
      const damage = await damageOfTable(path);
      if (damage === undefined) return;
      const advice = 'stop the server and run `cairn fsck`';
      throw new CairnError('corrupt', `the metadata is damaged: ${basename(path)}: ${damage}: ${advice}`);
    } catch (error) {
      // ENOENT means that a compaction has replaced the table.
      if (systemCode(error) !== 'ENOENT') throw error;
    }
  }
}

/** Checks the newest tables of a closed database. Missing files are left to LevelDB, which reports them when it opens. */
export function findDamagedTable(directory: string): Promise<LevelFlaw | undefined> {
  return damagedTable(directory, tableCheckAtStartBytesMax).catch((error: unknown) => {
    if (systemCode(error) === undefined) throw error;
    return undefined;
  });
}

/**
 * Throws `corrupt` if trusted metadata has a damaged table. Call it before the database opens: LevelDB may then compact
 * its newest tables, which gives a damaged row a valid checksum.
 */
export async function refuseDamagedAtStart(directory: string, storage: KnownMetadataStorage): Promise<void> {
  const known = await storage.read().catch(() => undefined);
  const flaw = typeof known?.revision === 'number' ? await findDamagedTable(directory) : undefined;
  if (flaw === undefined) return;
  const advice = 'restore a backup, or accept the damage with `cairn fsck --cut-metadata`';
  throw new CairnError(
    'corrupt',
    `the metadata in ${directory} is damaged: ${basename(flaw.path)}: ${flaw.what}: ${advice}`,
  );
}
