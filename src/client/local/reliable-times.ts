// Decides whether a file's timestamps are old enough that any later write will change them (git calls the opposite
// "racily clean"). A write can go unnoticed in two ways. Timestamps come from a coarse clock, so a second write in the
// same tick is invisible. And with mmap, only the first write to a page updates them, until the page is written back.

import { readFileSync, statfsSync, statSync } from 'node:fs';
import { promisify } from 'node:util';
import type { Clock } from '../../base/clock.js';
import type { FileStats } from '../local/file-stats.js';

const flushMillisecondsMax = 2000;
/** Timestamps are trusted only if a file is read this long after its last change, so that a new one shows. */
const fileTimeGranularityMilliseconds = 100;
/** Assumed delay before the OS updates the timestamps of a modified memory-mapped file, if it does not report one. */
const writeDelayMillisecondsDefault = 70_000;

/** Linux magic numbers of tmpfs and ramfs, which never write pages back. */
const inMemory: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);

/** How long, in milliseconds, mmap writes on this file system may leave the timestamps unchanged. */
export function writeDelay(path: string): number {
  if (process.platform === 'linux' && mayBeInMemory(path)) return Number.POSITIVE_INFINITY;
  try {
    const [age, interval] = ['dirty_expire_centisecs', 'dirty_writeback_centisecs'].map(
      (name) => 10 * Number(readFileSync(`/proc/sys/vm/${name}`, 'utf8')),
    );
    // An interval of 0 disables periodic writeback. The delay is doubled to allow for a busy disk.
    return interval === 0 ? Number.POSITIVE_INFINITY : 2 * (age! + interval!);
  } catch {
    return writeDelayMillisecondsDefault;
  }
}

/** The file may have vanished, and a FUSE file system need not describe itself. */
function mayBeInMemory(path: string): boolean {
  try {
    return inMemory.has(statfsSync(path).type);
  } catch {
    return true;
  }
}

export class ReliableTimes {
  /** Per device: timestamps older than this are reliable. */
  readonly #since = new Map<number, number>();
  readonly #startedAt: number;

  /** Construct it before reading the first file. */
  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly delayOf: (path: string) => number = writeDelay,
  ) {
    this.#startedAt = clock.now();
  }

  /** Valid only for a file read after construction, or after the last `writeOut`. */
  has({ mtime, ctime, device }: FileStats, path: string): boolean {
    // Whole seconds suggest a file system with a granularity of one or two seconds.
    const tick = ctime % 1000 === 0 ? 2000 : fileTimeGranularityMilliseconds;
    return Math.max(mtime, ctime) < this.#sinceOf(device, path) - tick;
  }

  /** Whether the first write through a new memory mapping of the file would change its times. */
  showsWrites({ device }: FileStats, path: string): boolean {
    return Number.isFinite(this.#sinceOf(device, path));
  }

  #sinceOf(device: number, path: string): number {
    if (!this.#since.has(device)) this.#since.set(device, this.#startedAt - this.delayOf(path));
    return this.#since.get(device)!;
  }

  /** Forces writeback of the directory's file system, giving up after a timeout. */
  async writeOut(directory: string): Promise<void> {
    if (process.platform !== 'linux' || this.delayOf(directory) === Number.POSITIVE_INFINITY) return;
    // Loaded lazily, because most runs flush nothing.
    const { execFile } = await import('node:child_process');
    const startedAt = this.clock.now();
    try {
      await promisify(execFile)('sync', ['-f', directory], { timeout: flushMillisecondsMax });
      this.#since.set(statSync(directory).dev, startedAt);
    } catch {
      // Harmless: the timestamps become reliable later.
    }
  }
}
