// Lets a file's attributes show that it has not changed while it was read, which saves reading it again.

import { open, stat } from 'node:fs/promises';
import { systemClock } from '../../base/clock.js';
import { fileStats, sameStats } from './file-stats.js';
import { ReliableTimes } from './reliable-times.js';

/**
 * Call it before the first read. The returned function resolves to false only if the file is certainly unchanged, so always
 * to true for one that has just been written, or whose file system may hide writes.
 */
export async function watchAttributes(path: string): Promise<() => Promise<boolean>> {
  const before = await reliableStats(path).catch(() => undefined);
  return async () => {
    const now =
      before &&
      (await stat(path)
        .then(fileStats)
        .catch(() => undefined));
    return before === undefined || now === undefined || !sameStats(before, now);
  };
}

async function reliableStats(path: string) {
  const [times, flushedTimes] = [new ReliableTimes(systemClock), new ReliableTimes(systemClock, () => 0)];
  const stats = fileStats(await stat(path));
  if (times.has(stats, path)) return stats;
  if (process.platform !== 'linux' || !times.showsWrites(stats, path) || !flushedTimes.has(stats, path))
    return undefined;
  // Once a page is written back, the next write through a memory mapping updates the times again.
  const file = await open(path);
  await file.datasync().finally(() => file.close());
  return stats;
}
