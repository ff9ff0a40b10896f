// Makes sure that opening a LevelDB applies its write-ahead logs. If LevelDB cannot open or read a log, as in a moment
// without file descriptors, it goes on without the writes in it, and deletes the log.

import { CairnError } from '../../base/errors.js';
import { changesOf, type LoggedWrites, lastSequenceOf, recordedSequence } from './level-files.js';
import { isSame, type LevelRows, nameOf, operationOf } from './level-recovery.js';

/** Writes the logged changes that the newly opened database lacks. Throws `corrupt` if that fails, since the logs are gone. */
export async function completeReplay(db: LevelRows, directory: string, logged: LoggedWrites): Promise<void> {
  if (await isReplayed(directory, logged)) return;
  const changes = logged.logs.flat().flatMap((write) => [...changesOf(write)]);
  const last = [...new Map(changes.map((change) => [nameOf(change.key), change])).values()];
  // Writing a change again is harmless, and needs no further descriptor.
  const found = await db.getMany(last.map(({ key }) => key)).catch(() => undefined);
  const skipped = last.filter(({ value }, at) => found === undefined || !isSame(found[at], value));
  await db.batch(skipped.map(operationOf), { sync: true }).catch((cause: unknown) => {
    throw new CairnError('corrupt', 'the database may have lost the writes of a log that it could not read', { cause });
  });
}

/**
 * Proves the usual case without a lookup of each row. A failed read loses the rest of a log, so a single log is applied if
 * opening has advanced the sequence to its end. `LevelDb.open` has already verified the log's checksums.
 */
async function isReplayed(directory: string, { logs, sequence }: LoggedWrites): Promise<boolean> {
  const [last, ...others] = logs.flatMap((writes) => writes.slice(-1)).map(lastSequenceOf);
  if (last === undefined) return true;
  return others.length === 0 && sequence < last && (await recordedSequence(directory).catch(() => sequence)) === last;
}
