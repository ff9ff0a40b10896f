// The files of a checkout whose attributes prove their content, so that the next checkout need not read them. They are
// addressed by their position in the tree, in one array, since a dataset may have millions.

import type { Clock } from '../../base/clock.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { type FileStats, statFile } from '../local/file-stats.js';
import { ReliableTimes } from '../local/reliable-times.js';
import type { StatCache } from '../sync/stat-cache.js';
import { hasTime, stampOf } from './place-entry.js';
import { entryPath } from './safe-directory.js';
import type { Place } from './tree-walk.js';

const numbersPerFile = 4;

export class TrustedFiles {
  /** Whether a file is trusted that the last record does not vouch for. */
  hasNew = false;
  /** The times, inode and device of each file. The inode is 0 unless it is trusted. */
  readonly #numbers: Float64Array;
  readonly #times: ReliableTimes;
  /** The attributes from before a file was read. */
  readonly #candidates = new Map<number, FileStats>();
  /** The stamps of the files that still have what the last checkout wrote, where the tree has other content. */
  readonly outdated = new Map<number, string>();
  #synced: { readonly cache: StatCache | undefined } | undefined;

  constructor(
    private readonly before: StatCache | undefined,
    itemCount: number,
    clock: Pick<Clock, 'now'>,
    /** Reads the cache of the directory's last sync. */
    private readonly readSynced: () => StatCache | undefined = () => undefined,
  ) {
    this.#numbers = new Float64Array(numbersPerFile * itemCount);
    this.#times = new ReliableTimes(clock);
  }

  /** Whether the entry matches the tree without being read. Call it in the order of the tree. */
  readonly isUnchanged = ({ item, index, directory, name }: Place): boolean => {
    if (item.kind !== 'file' || directory === undefined) return false;
    const path = entryPath(directory.path, name);
    try {
      const stats = statFile(path);
      const at = findUntouched(this.before, item, stats);
      if (at !== undefined && !this.before!.hasDigest(at, item.digest)) {
        const stamp = stampOf(directory.path, name);
        if (this.before!.isSameFile(at, statFile(path))) this.outdated.set(index, stamp);
        return false;
      }
      const isRecorded = at !== undefined;
      const hasPermissions = item.executable === stats.executable && item.readonly === stats.readonly;
      if ((isRecorded || this.#wasSynced(item, stats)) && hasPermissions && hasTime(path, stats.mtime, item)) {
        this.hasNew ||= !isRecorded;
        this.#set(index, stats);
        return true;
      }
      if (this.#times.has(stats, path)) this.#candidates.set(index, stats);
    } catch {
      // The code that reads the file will report why.
    }
    return false;
  };

  #wasSynced(item: FileItem, stats: FileStats): boolean {
    this.#synced ??= { cache: this.readSynced() };
    const at = findUntouched(this.#synced.cache, item, stats);
    return at !== undefined && this.#synced.cache!.hasDigest(at, item.digest);
  }

  onCompared(index: number, isSame: boolean): void {
    this.outdated.delete(index);
    const stats = this.#candidates.get(index);
    if (stats === undefined) return;
    this.#candidates.delete(index);
    if (isSame) this.#add(index, stats);
  }

  /** Takes the result of `placedStats`, and a path on the file's file system. */
  onWritten(index: number, stats: FileStats | undefined, path: string): void {
    if (stats !== undefined && this.#times.showsWrites(stats, path)) this.#add(index, stats);
  }

  statsOf(index: number, { digest, executable, readonly }: FileItem): FileStats | undefined {
    const [mtime = 0, ctime = 0, inode = 0, device = 0] = this.#numbers.subarray(numbersPerFile * index);
    return inode === 0 ? undefined : { size: digest.size, mtime, ctime, inode, device, executable, readonly };
  }

  #add(index: number, stats: FileStats): void {
    this.hasNew = true;
    this.#set(index, stats);
  }

  #set(index: number, { mtime, ctime, inode, device }: FileStats): void {
    this.#numbers.set([mtime, ctime, inode, device], numbersPerFile * index);
  }
}

/** The index of the file in the cache, if its attributes prove that it has the cached content. */
function findUntouched(cache: StatCache | undefined, { path }: FileItem, stats: FileStats): number | undefined {
  const at = cache?.find(path);
  return at !== undefined && cache!.isReliable(at) && cache!.isSameFile(at, stats) ? at : undefined;
}
