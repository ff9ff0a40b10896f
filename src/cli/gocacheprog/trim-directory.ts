// Bounds the size of a `GoDirectory` by deleting its least recently used files. A go command may read an output until
// it exits, so files that were used after the oldest running process began are never deleted.
//
// Each process keeps a file `runs/START-RANDOM` fresh while it runs, and appends the bytes that it added to `usage` when
// it ends. The sum of those lines makes a scan of the directory unnecessary after most runs.

import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { type Random, uniqueName } from '../../base/random.js';
import { diskBytes, goFileName } from './go-directory.js';

/** How often a running `cairn gocacheprog` shows that it is alive, and when other processes assume that it is not. */
const goRunRefreshMilliseconds = 60_000;
const goRunStaleMilliseconds = 3_600_000;
/** Runs after which the directory is measured again, and the share of `--max-size` that trimming leaves. */
const goUsageLinesCountMax = 1000;
const goTrimTargetFraction = 0.8;

export interface DirectoryRun {
  /** Trims the directory if it may exceed `bytesMax`. */
  end(addedBytes: number, bytesMax: number): void;
}

/** Creates the directory if necessary, and protects the files that this process uses from now on. */
export function beginRun(root: string, clock: Clock, random: Random): DirectoryRun {
  const runs = join(root, 'runs');
  mkdirSync(runs, { recursive: true, mode: 0o700 });
  const startedAt = clock.now();
  const own = join(runs, `${startedAt}-${uniqueName(random)}`);
  writeFileSync(own, '\n');
  const refresh = () => {
    cancel = clock.after(goRunRefreshMilliseconds, refresh);
    try {
      writeFileSync(own, '\n');
    } catch {
      // The next write of an output reports what is wrong with the directory.
    }
  };
  let cancel = clock.after(goRunRefreshMilliseconds, refresh);
  return {
    end(addedBytes, bytesMax) {
      cancel();
      rmSync(own, { force: true });
      if (addedBytes === 0) return;
      const usage = join(root, 'usage');
      appendFileSync(usage, `${addedBytes}\n`);
      const added = readFileSync(usage, 'utf8').split('\n').map(Number);
      const { oldestStart, hadStale } = otherRuns(runs, clock.now());
      // A process that was killed has not recorded what it added.
      const isKnown = !hadStale && added.length <= goUsageLinesCountMax;
      if (isKnown && added.reduce((sum, bytes) => sum + bytes) <= bytesMax) return;
      // Some file systems round times down to two seconds.
      writeFileSync(usage, `${trim(root, bytesMax, Math.min(startedAt, oldestStart) - 2000)}\n`);
    },
  };
}

/** Deletes the files of runs that are no longer refreshed. */
function otherRuns(runs: string, now: number): { oldestStart: number; hadStale: boolean } {
  const found = { oldestStart: now, hadStale: false };
  for (const name of readdirSync(runs).filter((each) => /^\d+-[0-9a-f]{32}$/.test(each))) {
    const refreshedAt = modifiedAt(join(runs, name));
    if (refreshedAt === undefined) continue;
    if (now - refreshedAt < goRunStaleMilliseconds) {
      found.oldestStart = Math.min(found.oldestStart, Number.parseInt(name, 10));
    } else {
      found.hadStale = true;
      rmSync(join(runs, name), { force: true });
    }
  }
  return found;
}

/** Deletes only files that were last used before `usedBefore`. Returns the bytes that remain. */
function trim(root: string, bytesMax: number, usedBefore: number): number {
  const folders = readdirSync(root, { withFileTypes: true }).filter(
    (entry) => entry.isDirectory() && /^[0-9a-f]{2}$/.test(entry.name),
  );
  const files = folders.flatMap((folder) =>
    readdirSync(join(root, folder.name)).flatMap((name) => {
      const path = join(root, folder.name, name);
      const stats = goFileName.test(name) ? statSync(path, { throwIfNoEntry: false }) : undefined;
      return stats === undefined ? [] : [{ path, bytes: diskBytes(stats.size), usedAt: stats.mtimeMs }];
    }),
  );
  let bytes = files.reduce((sum, file) => sum + file.bytes, 0);
  if (bytes <= bytesMax) return bytes;
  for (const file of files.sort((a, b) => a.usedAt - b.usedAt)) {
    if (bytes <= bytesMax * goTrimTargetFraction || file.usedAt >= usedBefore) break;
    // Another process may have used the file since the scan.
    if ((modifiedAt(file.path) ?? 0) >= usedBefore) continue;
    rmSync(file.path, { force: true });
    bytes -= file.bytes;
  }
  return bytes;
}

function modifiedAt(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs;
}
