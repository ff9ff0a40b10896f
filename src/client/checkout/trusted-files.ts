// The files whose attributes prove their content, so that a checkout need not read them. It takes them from the stat caches of the
// last checkout and the last sync, and saves those of this run. Losing the caches costs only time.

import type { Clock } from '../../base/clock.js';
import { comparePaths, type FileItem } from '../../format/tree/tree-item.js';
import { type FileStats, statFile } from '../local/file-stats.js';
import { ReliableTimes } from '../local/reliable-times.js';
import { contentOf, entryOf } from '../sync/directory-base.js';
import { SettledFiles } from '../sync/settled-files.js';
import { checkoutRecordPath, StatCache, statCachePath, writeStatCache } from '../sync/stat-cache.js';
import type { Examined } from './entry-worker.js';
import { hasTime } from './place-entry.js';
import { entryPath } from './safe-directory.js';
import type { Place } from './tree-walk.js';

export class TrustedFiles {
  readonly #checkedOut: StatCache | undefined;
  #read: { readonly synced: StatCache | undefined } | undefined;
  /** The indexes in `#checkedOut` of the files that are still trusted, and the complements of those in `#added`. */
  readonly #indexes: number[] = [];
  readonly #added = new SettledFiles();
  #hasNew = false;
  readonly #times: ReliableTimes;
  /** The attributes from before a file was read. */
  readonly #candidates = new Map<FileItem, FileStats>();

  /** `directory` is a real path. Without `isCached`, it trusts only what this run reads or writes. */
  constructor(
    private readonly directory: string,
    clock: Pick<Clock, 'now'>,
    private readonly isCached = true,
  ) {
    this.#checkedOut = isCached ? StatCache.read(checkoutRecordPath(directory), directory) : undefined;
    this.#times = new ReliableTimes(clock);
  }

  /** The stat cache of the directory's last sync. */
  get synced(): StatCache | undefined {
    this.#read ??= { synced: StatCache.read(statCachePath(this.directory), this.directory) };
    return this.#read.synced;
  }

  /** The result of the comparison, if that needs no read. Call it in the order of the tree. */
  readonly compare = ({ item, directory, name }: Place): Examined | undefined => {
    if (item.kind !== 'file' || directory === undefined) return undefined;
    const path = entryPath(directory.path, name);
    try {
      const stats = statFile(path);
      const found = this.#findUntouched(stats, (cache) => cache.find(item.path));
      if (found !== undefined && !found.cache.hasDigest(found.index, item.digest)) return ['content'];
      const hasPermissions = item.executable === stats.executable && item.readonly === stats.readonly;
      if (found !== undefined && hasPermissions && hasTime(path, stats.mtime, item)) {
        if (found.cache === this.#checkedOut) this.#indexes.push(found.index);
        else this.#add(item, stats);
        return [];
      }
      if (this.#times.has(stats, path)) this.#candidates.set(item, stats);
    } catch {
      // The code that reads the file will report why.
    }
    return undefined;
  };

  /** The content of the file with this path in the tree, if its attributes prove it. */
  contentOf(path: string, stats: FileStats): string | undefined {
    const found = this.#findUntouched(stats, (cache) => cache.search(path));
    return found && contentOf(entryOf(found.cache.entry(found.index).item));
  }

  #findUntouched(stats: FileStats, find: (cache: StatCache) => number | undefined) {
    const within = (cache: StatCache | undefined) => {
      const index = cache && find(cache);
      return index !== undefined && cache!.isReliable(index) && cache!.isSameFile(index, stats)
        ? { cache: cache!, index }
        : undefined;
    };
    return this.isCached ? (within(this.#checkedOut) ?? within(this.synced)) : undefined;
  }

  onCompared(item: FileItem, isSame: boolean): void {
    const stats = this.#candidates.get(item);
    if (this.#candidates.delete(item) && isSame) this.#add(item, stats!);
  }

  /** Takes the result of `placedStats`, and a path on the file's file system. */
  onWritten(item: FileItem, stats: FileStats | undefined, path: string): void {
    if (stats !== undefined && this.#times.showsWrites(stats, path)) this.#add(item, stats);
  }

  #add(item: FileItem, stats: FileStats): void {
    this.#hasNew = true;
    this.#indexes.push(~this.#added.add(item, stats, true));
  }

  /** Throws file system errors. */
  save(): void {
    if (!this.#hasNew) return;
    const [checkedOut, added, { directory }] = [this.#checkedOut, this.#added, this];
    const pathOf = (index: number) => (index < 0 ? added.pathOf(~index) : checkedOut!.pathOf(index));
    const indexes = this.#indexes.sort((a, b) => comparePaths(pathOf(a), pathOf(b)));
    const entries = {
      length: indexes.length,
      *[Symbol.iterator]() {
        for (const index of indexes) yield index < 0 ? added.entry(~index) : checkedOut!.entry(index);
      },
    };
    writeStatCache(checkoutRecordPath(directory), { directory, tree: undefined, entries });
  }
}
