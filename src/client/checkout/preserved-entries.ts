// The entries that a checkout must neither delete nor replace: those that match its own exclude patterns or those of
// the directory's last sync.

import type { Excludes } from '../sync/sync-excludes.js';
import type { Extra } from './tree-walk.js';

export class PreservedEntries {
  /** Separate lists, so that a negated pattern in one does not override the other. */
  readonly #excludes: readonly Excludes[];
  readonly #isDryRun: boolean;

  constructor(excludes: readonly (Excludes | undefined)[], isDryRun: boolean) {
    this.#excludes = excludes.flatMap((each) => each ?? []);
    this.#isDryRun = isDryRun;
  }

  has({ path, kind }: Pick<Extra, 'path' | 'kind'>): boolean {
    return this.#excludes.some(({ isExcluded }) => isExcluded(path, kind === 'directory'));
  }

  /** Whether the entry is preserved or has a preserved descendant. Throws file system errors. */
  isAtOrBelow(entry: Extra): boolean {
    if (this.has(entry)) return true;
    if (this.#excludes.length === 0 || entry.kind !== 'directory') return false;
    for (const child of this.childrenOf(entry)) if (this.isAtOrBelow(child)) return true;
    return false;
  }

  /** The entries of a directory, which stays open until the iteration ends. */
  *childrenOf({ directory: parent, name, path }: Extra): Generator<Extra> {
    const directory = this.#isDryRun ? parent.openChild(name) : parent.openChildByForce(name);
    try {
      const { known, odd } = directory.list();
      for (const [child, kind] of known) yield { directory, name: child, path: `${path}/${child}`, kind };
      for (const child of odd) yield { directory, name: child, path: `${path}/${child}`, kind: 'other' };
    } finally {
      directory.release();
    }
  }
}
