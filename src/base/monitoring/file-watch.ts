// Notices that a file on which the server depends is no longer at its path, because it was deleted, moved or replaced. Writes to
// an open file still succeed then, and the next start would not find them. Components add checks for their own files. A finding is
// final: only a restart opens the files again. After that of a lock the checks continue, since a lost file with data needs another remedy.

import { Listeners } from '../async/listeners.js';
import type { Clock } from '../clock.js';
import { CairnError } from '../errors.js';

/** How often a server checks that its open files are still at their paths. */
export const fileWatchMilliseconds = 3000;

/** Returns the path of a displaced file, and never that of one which its owner is removing. A rejection counts as no finding. */
export type FindDisplaced = () => Promise<string | undefined>;

/** The error for a write, once a file is displaced. */
export function filesAreDisplaced(): CairnError {
  const message = 'a file of the data directory was deleted, moved or replaced; writes are refused';
  return new CairnError('storage', message, { reason: 'disk_failed', publicMessage: `${message}: see cairn status` });
}

/** A lock file has no data, so a restart replaces it without loss. */
export function isLockFile(path: string): boolean {
  return /(^|[\\/])LOCK$/.test(path);
}

export class FileWatch {
  /** Called with the path: at most once for a lock, and then once for another file. */
  readonly found = new Listeners<[string]>();
  readonly #checks = new Set<FindDisplaced>();
  #isDisplaced = false;
  #lacksData = false;
  #cancel: (() => void) | undefined;

  constructor(private readonly clock: Pick<Clock, 'after'>) {}

  get isDisplaced(): boolean {
    return this.#isDisplaced;
  }

  /** Returns a function that removes the check, which its owner must call before it closes the files. */
  add(check: FindDisplaced): () => void {
    this.#checks.add(check);
    this.#schedule();
    return () => {
      this.#checks.delete(check);
      if (this.#checks.size > 0) return;
      this.#cancel?.();
      this.#cancel = undefined;
    };
  }

  /** Also for the finding of another thread's watch. */
  report(path: string): void {
    if (isLockFile(path) ? this.#isDisplaced : this.#lacksData) return;
    this.#lacksData = !isLockFile(path);
    this.#isDisplaced = true;
    this.found.emit(path);
  }

  #schedule(): void {
    if (this.#cancel !== undefined || this.#lacksData || this.#checks.size === 0) return;
    this.#cancel = this.clock.after(fileWatchMilliseconds, () => void this.#checkAll());
  }

  async #checkAll(): Promise<void> {
    this.#cancel = undefined;
    let lock: string | undefined;
    for (const check of this.#checks) {
      const path = await check().catch(() => undefined);
      if (path === undefined || !this.#checks.has(check)) continue;
      if (isLockFile(path)) lock = path;
      else this.report(path);
    }
    if (lock !== undefined) this.report(lock);
    this.#schedule();
  }
}
