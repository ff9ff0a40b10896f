// cairn sync --watch: reruns the sync after changes, with debouncing. Each directory is watched before it is read, so
// no change is missed in between. The kernel watches inodes rather than paths, so a replaced directory gets a new
// watcher. A periodic full scan finds changes that the kernel does not report. If the server or the directory
// disappears, the watch retries with backoff.

import { type FSWatcher, statSync, watch } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { replicationCodes } from '../../client/transport/error-codes.js';

/** Debouncing of a watched directory: the quiet time that ends a burst of changes, and the longest scan delay. */
export const watchQuietMilliseconds = 100;
const watchBurstMillisecondsMax = 2000;
/** Backoff while a watch cannot reach the server. */
export const watchRetryMilliseconds = { first: 200, most: 10_000 } as const;
/** Scan interval of a directory that cannot be watched, and of a watched one that has reported no change. */
const watchPollMilliseconds = 5000;
export const watchRescanMilliseconds = 60_000;
/** The pause between periodic scans is at least this multiple of a scan's duration. */
const watchRescanPauseFactor = 100;

export interface KeepInSyncDeps {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The absolute path as the user gave it, with symlinks unresolved. */
  readonly name: string;
  readonly isExcluded: ((path: string, isDirectory: boolean) => boolean) | undefined;
  log(message: string): void;
  /**
   * Runs one sync, calling `onDirectory` before it reads each directory, the root first. If it deferred some files
   * (`isUnfinished`), the next run is scheduled soon.
   */
  run(onDirectory: (path: string) => void): Promise<{ readonly isUnfinished: boolean }>;
}

/** Transient errors. `failed_precondition` occurs while the directory is being replaced. */
const transientErrors: ReadonlySet<ErrorCode> = new Set([
  'unavailable',
  'timeout',
  'overloaded',
  'no_space',
  'storage',
  'failed_precondition',
  ...replicationCodes,
]);

/** Runs until the signal is aborted or a run fails permanently. The first run must succeed. */
export async function keepInSync(deps: KeepInSyncDeps): Promise<void> {
  const { clock, signal, log } = deps;
  const watched = new WatchedDirectories(deps);
  let hasRun = false;
  let failures = 0;
  let reported = '';
  try {
    while (!signal.aborted) {
      const startedAt = clock.monotonic();
      let isUnfinished: boolean;
      try {
        watched.beginScan();
        ({ isUnfinished } = await deps.run((path) => watched.add(path)));
        watched.endScan();
      } catch (error) {
        const code = errorCode(error);
        if (!hasRun || !transientErrors.has(code)) throw error;
        const reason = error instanceof CairnError ? error.message : '';
        const what = code === 'unavailable' || code === 'timeout' ? 'server unavailable' : 'sync failed';
        if (reason !== reported) log(`${what}; retrying: ${reason}`);
        reported = reason;
        await sleep(clock, backoff(failures++, watchRetryMilliseconds), signal);
        continue;
      }
      hasRun = true;
      failures = 0;
      reported = '';
      await watched.nextChange(clock.monotonic() - startedAt, isUnfinished);
    }
  } finally {
    watched.close();
  }
}

interface Watched {
  readonly watcher: FSWatcher;
  /** Identifies the directory independently of its path. */
  readonly identity: string | undefined;
}

/** Watchers for the directories found by the last scan, and for the root's parent. */
class WatchedDirectories {
  readonly #watched = new Map<string, Watched>();
  #seen = new Set<string>();
  /** The real path of the root. */
  #root: string | undefined;
  #hasChanged = false;
  /** Wakes the method that waits for a change. */
  #wake: (() => void) | undefined;
  #mustPoll = false;

  constructor(private readonly deps: KeepInSyncDeps) {}

  beginScan(): void {
    const { name } = this.deps;
    this.#seen = new Set();
    this.#root = undefined;
    // The scan may miss changes from here on, so they must trigger another.
    this.#hasChanged = false;
    // Detects that the root is replaced. The `/.` keeps this key distinct from a scanned directory with the same path.
    this.#watch(`${dirname(name)}/.`, (entry) => entry === null || entry === basename(name));
  }

  endScan(): void {
    for (const path of this.#watched.keys()) if (!this.#seen.has(path)) this.#drop(path);
  }

  add(path: string): void {
    this.#root ??= path;
    const root = this.#root;
    this.#watch(path, (entry) => entry === null || !this.#isExcluded(relative(root, join(path, entry))));
  }

  #watch(path: string, concerns: (entry: string | null) => boolean): void {
    this.#seen.add(path);
    if (this.#mustPoll) return;
    const identity = identityOf(path);
    const known = this.#watched.get(path);
    if (known !== undefined) {
      if (known.identity === identity) return;
      this.#drop(path);
    }
    try {
      const watcher = watch(path, (_, entry) => {
        if (concerns(entry)) this.#onChange();
      });
      // The directory is gone; its parent reports that, too.
      watcher.on('error', () => this.#drop(path));
      this.#watched.set(path, { watcher, identity });
      // The directory may have been replaced just before or after the watch began.
      if (identityOf(path) !== identity) this.#onChange();
    } catch (error) {
      // The directory is gone or unreadable; the scan will report that.
      if (['ENOENT', 'ENOTDIR', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return;
      const seconds = watchPollMilliseconds / 1000;
      this.deps.log(`cannot watch every directory (${String(error)}); polling every ${seconds} s instead`);
      this.#mustPoll = true;
      this.close();
    }
  }

  /**
   * Resolves when changes have settled, a periodic scan is due, or the signal is aborted. The interval of periodic
   * scans grows with their duration.
   */
  async nextChange(scanMilliseconds: number, isSoon: boolean): Promise<void> {
    const { clock, signal } = this.deps;
    const between = this.#mustPoll || isSoon ? watchPollMilliseconds : watchRescanMilliseconds;
    const hasChanged = await this.#changeWithin(
      isSoon ? between : Math.max(between, watchRescanPauseFactor * scanMilliseconds),
    );
    if (!hasChanged) return;
    const burstEnds = clock.monotonic() + watchBurstMillisecondsMax;
    while (!signal.aborted && clock.monotonic() < burstEnds) {
      this.#hasChanged = false;
      await sleep(clock, watchQuietMilliseconds, signal);
      if (!this.#hasChanged) return;
    }
  }

  close(): void {
    for (const path of this.#watched.keys()) this.#drop(path);
  }

  async #changeWithin(milliseconds: number): Promise<boolean> {
    const { clock, signal } = this.deps;
    const change = new AbortController();
    this.#wake = () => change.abort();
    if (!this.#hasChanged) await sleep(clock, milliseconds, AbortSignal.any([signal, change.signal]));
    this.#wake = undefined;
    return this.#hasChanged;
  }

  #onChange(): void {
    this.#hasChanged = true;
    this.#wake?.();
  }

  /** Requires a match both as a file and as a directory, because the type of a deleted entry is unknown. */
  #isExcluded(path: string): boolean {
    const { isExcluded } = this.deps;
    // A watched directory may report itself, by its own name.
    if (isExcluded === undefined || path === '' || path.startsWith('../')) return false;
    return isExcluded(path, false) && isExcluded(path, true);
  }

  #drop(path: string): void {
    this.#watched.get(path)?.watcher.close();
    this.#watched.delete(path);
  }
}

/** Undefined if the stat fails. Includes the birth time, because inode numbers are reused. */
function identityOf(path: string): string | undefined {
  try {
    const { dev, ino, birthtimeMs } = statSync(path);
    return `${dev} ${ino} ${birthtimeMs}`;
  } catch {
    return undefined;
  }
}
