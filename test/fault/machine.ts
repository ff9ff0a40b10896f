// A store on a simulated disk that can crash. The test drives its maintenance.

import { basename, join } from 'node:path';
import type { Clock } from '../../src/base/clock.js';
import type { Durability } from '../../src/base/store/blob-store.js';
import { parseSegmentFileName } from '../../src/lib/log/segment.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import { openLocalStore } from '../../src/store/cas/open-local-store.js';
import { FaultFileSystem } from '../support/disk/fault-file-system.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { IndexDisk } from './index-disk.js';
import { loiter, type ProcessFileSystem, slowFileSystem } from './slow-file-system.js';

const directory = '/data';
/** Little more than a segment header and a few small blobs, so that segments fill quickly. */
const segmentBytesTarget = 12_000;

/** Index memory for no rows, for about a hundred, and for any number. */
const indexMemories = [0, 8000, 2 ** 24];

export interface Disk {
  readonly fs: FaultFileSystem;
  readonly index: IndexDisk;
}

export function emptyDisk(seed: number): Disk {
  return { fs: new FaultFileSystem(seed), index: new IndexDisk() };
}

/** The disk as a restart would find it after a power failure now. */
export function crashDisk({ fs, index }: Disk, seed: number): Disk {
  const segments = fs.paths().flatMap((path) => parseSegmentFileName(basename(path)) ?? []);
  const removed = segments.length === 0 ? 0 : Math.min(...segments) - 1;
  return { fs: fs.crash(seed), index: index.crash(seededRandom(seed), removed) };
}

export interface Report {
  readonly level: 'info' | 'warn' | 'error';
  readonly message: string;
  readonly details: Readonly<Record<string, unknown>>;
}

/** A machine's last operations before it hung, for `withinAMinute`. */
export const lastOn =
  ({ fs }: Disk, label: string) =>
  () =>
    `${label}; last on the disk, after ${fs.operations} operations: ${fs.lastOperations.join(', ')}`;

export class Machine {
  readonly reports: Report[] = [];
  readonly clock = new ManualClock();

  #store: LocalStore | undefined;

  private constructor(
    readonly disk: Disk,
    readonly durability: Durability,
    readonly fs: ProcessFileSystem,
  ) {}

  static async start(disk: Disk, durability: Durability, random: SeededRandom): Promise<Machine> {
    const machine = new Machine(disk, durability, slowFileSystem(disk.fs, random));
    disk.index.linger = () => loiter(random);
    machine.#store = await openLocalStore({
      directory,
      fs: machine.fs,
      index: disk.index.home(),
      durability,
      segmentBytesTarget,
      indexMemoryBytes: random.pick(indexMemories),
      tableSaveChangesMin: random.pick([1, 5, 1000]),
      maintenanceIntervalMilliseconds,
      clock: machine.clock,
      random,
      report: (level, message, details) => machine.reports.push({ level, message, details }),
    });
    return machine;
  }

  get store(): LocalStore {
    return this.#store!;
  }

  /** Kills the process but not the operating system, so unsynced writes survive. */
  async kill(): Promise<void> {
    this.disk.index.kill();
    await this.fs.kill();
  }

  /** Names of the files under a directory of the store. */
  filesIn(folder: string): string[] {
    const prefix = `${join(directory, folder)}/`;
    return this.disk.fs.paths().flatMap((path) => (path.startsWith(prefix) ? [path.slice(prefix.length)] : []));
  }
}

/** Identifies the maintenance timer: no other timer has this delay. */
const maintenanceIntervalMilliseconds = 1;

/** A stopped clock. `runNext` fires the maintenance timer. Timers with longer delays never fire. */
class ManualClock implements Clock {
  #next: (() => void) | undefined;
  #onWait: (() => void) | undefined;

  now(): number {
    return 0;
  }

  monotonic(): number {
    return 0;
  }

  after(milliseconds: number, callback: () => void): () => void {
    if (milliseconds > maintenanceIntervalMilliseconds) return () => {};
    this.#next = callback;
    this.#onWait?.();
    return () => {
      this.#next = undefined;
    };
  }

  /** Runs maintenance once, and resolves when it is idle again. Resolves to false immediately if it was not idle. */
  async runNext(): Promise<boolean> {
    const next = this.#next;
    if (next === undefined) return false;
    this.#next = undefined;
    const waits = new Promise<void>((resolve) => {
      this.#onWait = resolve;
    });
    next();
    await waits;
    return true;
  }
}
