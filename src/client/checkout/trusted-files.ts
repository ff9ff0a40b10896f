// The files of a checkout whose attributes prove their content, so that the next checkout need not read them. They are
// addressed by their position in the tree, in one array, since a dataset may have millions.

import type { Clock } from '../../base/clock.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { type FileStats, statFile } from '../local/file-stats.js';
import { ReliableTimes } from '../local/reliable-times.js';
import type { StatCache } from '../sync/stat-cache.js';
import { hasTime } from './place-entry.js';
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

  constructor(
    private readonly before: StatCache | undefined,
    itemCount: number,
    clock: Pick<Clock, 'now'>,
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
      if (this.#isRecorded(item, stats) && hasTime(path, stats.mtime, item)) {
        this.#set(index, stats);
        return true;
      }
      if (this.#times.has(stats, path)) this.#candidates.set(index, stats);
    } catch {
      // The code that reads the file will report why.
    }
    return false;
  };

  #isRecorded({ path, digest, executable, readonly }: FileItem, stats: FileStats): boolean {
    const { before } = this;
    const at = before?.find(path);
    if (before === undefined || at === undefined || executable !== stats.executable || readonly !== stats.readonly)
      return false;
    return before.isReliable(at) && before.isSameFile(at, stats) && before.hasDigest(at, digest);
  }

  onCompared(index: number, isSame: boolean): void {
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
