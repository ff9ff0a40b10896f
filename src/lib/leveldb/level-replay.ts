// Makes sure that opening a LevelDB applies its write-ahead logs. If LevelDB cannot open or read a log, as in a moment
// without file descriptors, it goes on without the writes in it, and deletes the log.

import { CairnError } from '../../base/errors.js';
import { isSame, type LevelChange, type LevelRows, nameOf, operationOf } from './level-recovery.js';

/** Writes the logged changes that the newly opened database lacks. Throws `corrupt` if that fails, since the logs are gone. */
export async function completeReplay(db: LevelRows, logged: readonly LevelChange[]): Promise<void> {
  if (logged.length === 0) return;
  const last = [...new Map(logged.map((change) => [nameOf(change.key), change])).values()];
  // Writing a change again is harmless, and needs no further descriptor.
  const found = await db.getMany(last.map(({ key }) => key)).catch(() => undefined);
  const skipped = last.filter(({ value }, at) => found === undefined || !isSame(found[at], value));
  await db.batch(skipped.map(operationOf), { sync: true }).catch((cause: unknown) => {
    throw new CairnError('corrupt', 'the database may have lost the writes of a log that it could not read', { cause });
  });
}
