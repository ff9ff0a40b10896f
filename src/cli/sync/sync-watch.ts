// Keeps a directory in sync: runs again once its changes have come to rest. A watch follows what the paths name now. Each
// directory is watched from before it is read, so that no change falls between the two. The system watches a directory
// and not its name, so one that was replaced by another is watched anew. Changes that the system does not report are
// found by a look at the whole now and then. If the server or the directory goes away, the watch waits for it.

import { type FSWatcher, statSync, watch } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

export interface KeepInSyncDeps {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The absolute path by which the user knows the directory; it may lead over links. */
  readonly name: string;
  readonly isExcluded: ((path: string, isDirectory: boolean) => boolean) | undefined;
  /** Writes a message for people. */
  note(message: string): void;
  /**
   * Does one run. It calls `onDirectory` with the path of each directory before it reads it, that of
   * the whole first. If it has left something for later (`isUnfinished`), the next run comes soon.
   */
  run(onDirectory: (path: string) => void): Promise<{ readonly isUnfinished: boolean }>;
}

/** Errors that may be over soon. `failed_precondition` is one: while the directory is being replaced, there is none. */
const passing: ReadonlySet<ErrorCode> = new Set([
  'unavailable',
  'timeout',
  'overloaded',
  'no_space',
  'storage',
  'failed_precondition',
]);

/** Runs until the signal is aborted, or a run fails for a reason that does not pass. The first run must succeed. */
export async function keepInSync(deps: KeepInSyncDeps): Promise<void> {
  const { clock, signal, note } = deps;
  const watched = new WatchedDirectories(deps);
  let hasRun = false;
  let failures = 0;
  let told = '';
  try {
    while (!signal.aborted) {
      const startedAt = clock.monotonic();
      let isUnfinished: boolean;
      try {
        watched.beginLook();
        ({ isUnfinished } = await deps.run((path) => watched.add(path)));
        watched.endLook();
      } catch (error) {
        const code = errorCode(error);
        if (!hasRun || !passing.has(code)) throw error;
        const reason = error instanceof CairnError ? error.message : '';
        const what = code === 'unavailable' || code === 'timeout' ? 'the server is away' : 'not stored';
        if (reason !== told) note(`${what}, trying again: ${reason}`);
        told = reason;
        await sleep(clock, backoff(failures++, limits.watchRetryMilliseconds), signal);
        continue;
      }
      hasRun = true;
      failures = 0;
      told = '';
      await watched.nextChange(clock.monotonic() - startedAt, isUnfinished);
    }
  } finally {
    watched.close();
  }
}

interface Watched {
  readonly watcher: FSWatcher;
  /** Tells which directory it is, whatever its path has come to mean. */
  readonly identity: string | undefined;
}

/** The watchers of all directories that the last look has found, and of the one that the whole directory lies in. */
class WatchedDirectories {
  readonly #watched = new Map<string, Watched>();
  #seen = new Set<string>();
  /** The real path of the whole directory. */
  #root: string | undefined;
  #hasChanged = false;
  /** Wakes the method that waits for a change. */
  #wake: (() => void) | undefined;
  #mustPoll = false;

  constructor(private readonly deps: KeepInSyncDeps) {}

  beginLook(): void {
    const { name } = this.deps;
    this.#seen = new Set();
    this.#root = undefined;
    // This look may or may not see changes from here on.
    this.#hasChanged = false;
    // Notices when the name is given to another directory. `/.` tells this path from those inside, in case a link leads there.
    this.#watch(`${dirname(name)}/.`, (entry) => entry === null || entry === basename(name));
  }

  endLook(): void {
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
      // The directory is gone or cannot be read: the look itself will report that.
      if (['ENOENT', 'ENOTDIR', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return;
      const seconds = limits.watchPollMilliseconds / 1000;
      this.deps.note(`cannot watch every directory (${String(error)}); looking every ${seconds} s instead`);
      this.#mustPoll = true;
      this.close();
    }
  }

  /**
   * Resolves when something has changed and come to rest, when it is time for a look in any
   * case, or when the signal is aborted. The longer looks take, the less often they come.
   */
  async nextChange(lookMilliseconds: number, isSoon: boolean): Promise<void> {
    const { clock, signal } = this.deps;
    const between = this.#mustPoll || isSoon ? limits.watchPollMilliseconds : limits.watchRescanMilliseconds;
    const hasChanged = await this.#changeWithin(
      isSoon ? between : Math.max(between, limits.watchRescanRestFactor * lookMilliseconds),
    );
    if (!hasChanged) return;
    const burstEnds = clock.monotonic() + limits.watchBurstMillisecondsMax;
    while (!signal.aborted && clock.monotonic() < burstEnds) {
      this.#hasChanged = false;
      await sleep(clock, limits.watchQuietMilliseconds, signal);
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

  /** Whether a path is excluded both as a file and as a directory: it may be gone already, so that its kind is not known. */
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

/** Undefined if no directory can be seen. A new one may get the inode number of a removed one, but not its time of creation. */
function identityOf(path: string): string | undefined {
  try {
    const { dev, ino, birthtimeMs } = statSync(path);
    return `${dev} ${ino} ${birthtimeMs}`;
  } catch {
    return undefined;
  }
}
