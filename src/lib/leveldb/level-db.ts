// A LevelDB that loses no acknowledged write, even after a write has failed. Writes are serialized and synced.
//
// After a failed write, LevelDB's write-ahead log may end mid-record, and anything appended after that is lost on the
// next open. A background error also persists until then. So writes stop until the database has been reopened and
// checked to hold every acknowledged write and nothing of the failed one. Recovery is attempted immediately, on every
// later write, and periodically. The database is closed only if the disk has space to reopen it; until then reads
// continue.

import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { Level } from 'level';
import { type Clock, sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { FileWatch } from '../../base/monitoring/file-watch.js';
import { inheritOwner } from '../../base/node/inherit-owner.js';
import { trackWrite } from '../../base/node/pending-writes.js';
import { systemCode } from '../../base/node/system-error.js';
import {
  type CheckedIterator,
  type LevelRange,
  type LevelRow,
  type LevelSnapshot,
  openCheckedIterator,
} from './checked-iterator.js';
import { findDisplacedFile, lockIdentity } from './displaced-files.js';
import { type DriveCache, openDriveCache } from './drive-cache.js';
import { levelError } from './level-error.js';
import { damagedChanges, inheritLevelOwner, loggedWrites } from './level-files.js';
import { type LevelChange, type LevelRows, mayBeFull, RefusedRows, requireSpaceToOpen } from './level-recovery.js';
import { completeReplay } from './level-replay.js';

/** How long reopening a LevelDB after a failed write waits for its readers. */
const levelQuietMillisecondsMax = 1000;

export interface LevelDbOptions {
  readonly clock?: Clock;
  /** 4 MiB by default. A larger buffer saves compactions, but reopening needs up to twice its size on disk. */
  readonly writeBufferBytes?: number | undefined;
  /** For decompressed blocks; 8 MiB by default. */
  readonly cacheBytes?: number | undefined;
  /** Called before the database is opened again on a disk that may be full; frees disk space that is reserved for that. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  /** Called with the error of each failed write, and with undefined when the database accepts writes again. */
  readonly onTrouble?: ((error: CairnError | undefined) => void) | undefined;
  /** Gets a check that the database's files are still in its directory. */
  readonly watch?: Pick<FileWatch, 'add'> | undefined;
  /** Creates the database; tests pass one that fails. */
  readonly create?: ((directory: string) => LevelRows) | undefined;
}

/**
 * Reads rows in order, in the state at the first call of `next`. One call at a time. The rows are right and complete only
 * once `next` has returned none, or `close` has succeeded: a caller must draw no conclusion from them before that.
 */
export type LevelCursor = CheckedIterator;

export interface LevelReader {
  /** One result per key, in order. */
  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]>;
  cursor(range: LevelRange): LevelCursor;
}

/** Puts a row, or deletes it if the value is undefined. The last change of a key counts. */
export type SetRow = (key: Uint8Array, value: Uint8Array | undefined) => void;
/** Sets the changes of a write. May read the database, and may be called again after a failure. */
export type FillBatch = (set: SetRow) => Promise<void> | void;

/** The state after a failed write. */
interface Trouble {
  error: CairnError;
  readonly rows: RefusedRows;
  /** The database is not opened again before this time of the monotonic clock. */
  pausedUntil: number;
}

export class LevelDb implements LevelReader {
  readonly #directory: string;
  readonly #name: string;
  readonly #options: LevelDbOptions;
  readonly #clock: Clock;
  #db: LevelRows;
  #writing: Promise<unknown> = Promise.resolve();
  /** The last change of the last successful write. */
  #lastChange: LevelChange | undefined;
  #trouble: Trouble | undefined;
  #reopening: Promise<void> | undefined;
  /** Cursors and snapshots in use. */
  #readers = 0;
  #onQuiet = () => {};
  #stopWatching: (() => void) | undefined;
  #driveCache: DriveCache | undefined;
  /** Final: the write is already visible, and a later flush proves nothing about it. */
  #flushFailure: CairnError | undefined;
  #isClosed = false;

  private constructor(directory: string, name: string, options: LevelDbOptions, db: LevelRows) {
    this.#directory = directory;
    this.#name = name;
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.#db = db;
  }

  /**
   * Opens the database, and creates it if there is none. Messages of errors begin with its
   * name: `unavailable` while another process has it open, `corrupt` when it is damaged.
   */
  static async open(directory: string, name: string, options: LevelDbOptions = {}): Promise<LevelDb> {
    await refuseDamagedChanges(directory, name);
    const open = () => openRows(directory, name, options);
    const db = await open().catch(async (error: CairnError) => {
      if (options.makeSpace === undefined || !(await mayBeFull(directory, error))) throw error;
      await options.makeSpace();
      return open();
    });
    const opened = new LevelDb(directory, name, options, db);
    opened.#driveCache = await openDriveCache(directory).catch(async (error: unknown) => {
      await db.close();
      throw levelError(error, name);
    });
    if (options.watch !== undefined) {
      const lock = await lockIdentity(directory).catch(() => undefined);
      opened.#stopWatching = options.watch.add(() => opened.#findDisplaced(lock));
    }
    return opened;
  }

  /** A write may replace the log, so a finding is confirmed between two writes. */
  async #findDisplaced(lock: string | undefined): Promise<string | undefined> {
    // A server may be killed before it closes the database.
    await inheritLevelOwner(this.#directory);
    const find = () => findDisplacedFile(this.#db, this.#directory, lock);
    return (await find()) && this.#inTurn(find);
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#getMany(keys, undefined);
  }

  #getMany(keys: readonly Uint8Array[], snapshot: LevelSnapshot | undefined): Promise<(Uint8Array | undefined)[]> {
    return this.#read((db) => db.getMany([...keys], { snapshot }));
  }

  /** Reads the row synchronously. `unavailable` while the database is being opened again. */
  getNow(key: Uint8Array): Uint8Array | undefined {
    try {
      return this.#db.getSync(key);
    } catch (error) {
      throw this.#failure(error);
    }
  }

  cursor(range: LevelRange): LevelCursor {
    return this.#cursor(range, undefined);
  }

  #cursor(range: LevelRange, snapshot: LevelSnapshot | undefined): LevelCursor {
    let iterator: CheckedIterator | undefined;
    return {
      next: (count) =>
        this.#read((db) => {
          if (iterator === undefined) {
            iterator = openCheckedIterator(db, range, snapshot);
            this.#readers++;
          }
          return iterator.next(count);
        }),
      close: async () => {
        if (iterator === undefined) return;
        try {
          await iterator.close();
        } catch (error) {
          throw this.#failure(error);
        } finally {
          this.#leave();
        }
      },
    };
  }

  async list(range: LevelRange, count: number): Promise<LevelRow[]> {
    const cursor = this.cursor(range);
    const found: LevelRow[] = [];
    try {
      while (found.length < count) {
        const rows = await cursor.next(count - found.length);
        if (rows.length === 0) break;
        found.push(...rows);
      }
      return found;
    } finally {
      await cursor.close();
    }
  }

  /** A snapshot of the current rows. The caller must close it. */
  async snapshot(): Promise<LevelReader & { close(): Promise<void> }> {
    const snapshot = await this.#read(async (db) => db.snapshot());
    this.#readers++;
    return {
      getMany: (keys) => this.#getMany(keys, snapshot),
      cursor: (range) => this.#cursor(range, snapshot),
      close: async () => {
        await snapshot.close();
        this.#leave();
      },
    };
  }

  #leave(): void {
    if (--this.#readers === 0) this.#onQuiet();
  }

  async #read<T>(work: (db: LevelRows) => Promise<T>): Promise<T> {
    if (this.#reopening !== undefined) await this.#reopening;
    try {
      return await work(this.#db);
    } catch (error) {
      throw this.#failure(error);
    }
  }

  #failure(error: unknown): CairnError {
    const couldNotOpen = this.#db.status === 'closed' && !this.#isClosed;
    return couldNotOpen && this.#trouble ? this.#trouble.error : levelError(error, this.#name);
  }

  /** Applies the changes atomically. */
  write(fill: FillBatch): Promise<void> {
    return this.#inTurn(async () => {
      if (this.#flushFailure !== undefined) throw this.#flushFailure;
      if (this.#trouble === undefined && (await this.#attempt(fill))) return;
      await this.#recover();
      if (await this.#attempt(fill)) return;
      this.#pause();
      throw this.#trouble!.error;
    });
  }

  async close(): Promise<void> {
    this.#stopWatching?.();
    await this.#inTurn(async () => {
      this.#isClosed = true;
      await this.#db.close().finally(() => this.#driveCache?.close());
      await inheritLevelOwner(this.#directory);
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#writing.then(work);
    this.#writing = done.catch(() => {});
    return done;
  }

  /** False when LevelDB failed to write; `#trouble` is set then. */
  async #attempt(fill: FillBatch): Promise<boolean> {
    const changes: LevelChange[] = [];
    let batch: ReturnType<LevelRows['batch']> | undefined;
    try {
      const filled = this.#db.batch();
      batch = filled;
      await fill((key, value) => {
        if (value === undefined) filled.del(key);
        else filled.put(key, value);
        changes.push({ key, value });
      });
    } catch (error) {
      await batch?.close();
      throw this.#failure(error);
    }
    try {
      await trackWrite(batch.write({ sync: true }));
    } catch (error) {
      this.#begin(levelError(error, this.#name), changes);
      return false;
    }
    await this.#driveCache?.sync().catch((cause: unknown) => {
      this.#flushFailure = new CairnError('storage', `${this.#name}: flushing the drive's cache failed`, {
        cause,
        reason: 'disk_failed',
      });
      this.#options.onTrouble?.(this.#flushFailure);
      throw this.#flushFailure;
    });
    this.#lastChange = changes.at(-1) ?? this.#lastChange;
    return true;
  }

  #begin(error: CairnError, changes: readonly LevelChange[]): void {
    this.#trouble = { error, rows: new RefusedRows(changes, this.#lastChange), pausedUntil: 0 };
    this.#options.onTrouble?.(error);
    void this.#recoverInBackground();
  }

  async #recoverInBackground(): Promise<void> {
    const trouble = this.#trouble;
    while (this.#trouble === trouble) {
      await sleep(this.#clock, storeLimits.diskRetryMilliseconds);
      if (this.#isClosed) return;
      await this.#inTurn(() => this.#recover()).catch(() => {});
    }
  }

  #pause(): void {
    if (this.#trouble) this.#trouble.pausedUntil = this.#clock.monotonic() + storeLimits.diskRetryMilliseconds;
  }

  /** Reopens the database after a failed write. If that is impossible, throws that write's error or a newer one. */
  async #recover(): Promise<void> {
    const trouble = this.#trouble;
    if (trouble === undefined) return;
    if (trouble.error.code === 'corrupt' || this.#clock.monotonic() < trouble.pausedUntil) throw trouble.error;
    try {
      if (await mayBeFull(this.#directory, trouble.error)) await this.#options.makeSpace?.();
      await requireSpaceToOpen(this.#directory);
      await this.#quiet();
      await this.#reopen(trouble.rows);
    } catch (error) {
      trouble.error = levelError(error, this.#name);
      throw trouble.error;
    }
    this.#trouble = undefined;
    this.#options.onTrouble?.(undefined);
  }

  /** Waits a limited time for open cursors and snapshots. Those still open then fail with `unavailable`. */
  async #quiet(): Promise<void> {
    if (this.#readers === 0) return;
    const quiet = new AbortController();
    this.#onQuiet = () => quiet.abort();
    await sleep(this.#clock, levelQuietMillisecondsMax, quiet.signal);
  }

  async #reopen(rows: RefusedRows): Promise<void> {
    await rows.remember(this.#db);
    const reopened = this.#db.close().then(async () => {
      const db = await openRows(this.#directory, this.#name, this.#options);
      try {
        await rows.takeBack(db);
      } catch (error) {
        await db.close();
        throw error;
      }
      this.#db = db;
    });
    this.#reopening = reopened.catch(() => this.#pause());
    try {
      await reopened;
    } finally {
      this.#reopening = undefined;
    }
  }
}

/** LevelDB would silently skip damaged log records, and so lose acknowledged writes. */
async function refuseDamagedChanges(directory: string, name: string): Promise<void> {
  const flaw = await damagedChanges(directory).catch((error: unknown) => {
    // Either there is no database yet, or opening it will report the disk's error.
    if (systemCode(error) !== undefined) return undefined;
    throw error;
  });
  if (flaw === undefined) return;
  throw new CairnError('corrupt', `${name} in ${directory} is damaged: ${basename(flaw.path)}: ${flaw.what}`);
}

async function openRows(
  directory: string,
  name: string,
  { create, writeBufferBytes, cacheBytes }: LevelDbOptions,
): Promise<LevelRows> {
  // The binding does not treat an undefined option as absent.
  const sizes = {
    ...(writeBufferBytes && { writeBufferSize: writeBufferBytes }),
    ...(cacheBytes && { cacheSize: cacheBytes }),
  };
  const isNew = !existsSync(directory);
  const logged = await loggedWrites(directory).catch((error: unknown) => {
    // Either there is no database yet, or opening it will name the missing file.
    if (systemCode(error) === 'ENOENT') return { logs: [], sequence: 0 };
    throw levelError(error, `${name} in ${directory}`);
  });
  const db: LevelRows =
    create?.(directory) ?? new Level(directory, { keyEncoding: 'view', valueEncoding: 'view', ...sizes });
  try {
    await db.open();
    await completeReplay(db, directory, logged);
    return db;
  } catch (error) {
    await db.close();
    throw levelError(error, `${name} in ${directory}`);
  } finally {
    if (isNew) inheritOwner(directory);
    await inheritLevelOwner(directory);
  }
}
