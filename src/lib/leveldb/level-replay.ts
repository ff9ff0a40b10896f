// Makes sure that opening a LevelDB applies its write-ahead logs. If LevelDB cannot open or read a log, as in a moment
// without file descriptors, it goes on without the writes in it, and deletes the log.

import { changesOf, type LoggedWrites, lastSequenceOf, recordedSequence } from './level-files.js';
import type { LevelRows } from './level-recovery.js';

/**
 * Writes the logged changes again, unless the database that was just opened is known to have them. That is harmless,
 * because they are its last changes, in their order.
 */
export async function completeReplay(db: LevelRows, directory: string, logs: LoggedWrites): Promise<void> {
  const last = logs.at(-1)?.at(-1);
  if (last === undefined) return;
  // The sequence number of the last log says nothing about an earlier one.
  const reached = logs.length > 1 ? 0 : await recordedSequence(directory).catch(() => 0);
  if (reached >= lastSequenceOf(last)) return;
  await db.batch(
    logs.flat().flatMap((write) => [...changesOf(write)]),
    { sync: true },
  );
}
