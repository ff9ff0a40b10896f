// The index in LevelDB. One process has the directory open at a time, and every batch is synced. LevelDB may still lose
// its last batches in a crash, or any batch after damage; the state value detects gaps (see `index-row.ts`).

import { writeFileSync } from 'node:fs';
import { access, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { allDone } from '../../../base/async/all-done.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { assert, CairnError, errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { inheritOwner } from '../../../base/node/inherit-owner.js';
import { mib } from '../../../base/units.js';
import { LevelDb, type LevelDbOptions, type SetRow } from '../../../lib/leveldb/level-db.js';
import { damagedTable } from '../../../lib/leveldb/level-files.js';
import { nodeFileSystem } from '../../../lib/log/node-file-system.js';
import type { LogPosition } from '../../../lib/log/record.js';
import type { BlobRow } from './blob-table.js';
import type { IndexChange, IndexDb, IndexEntry, IndexHome } from './index-db.js';
import {
  addToUsage,
  decodeRow,
  decodeRowKey,
  decodeState,
  decodeUsage,
  emptyState,
  encodeRow,
  encodeRowKey,
  encodeState,
  encodeUsage,
  firstKey,
  firstRowKey,
  formatKey,
  formatValue,
  type IndexState,
  isMetaKey,
  keysEnd,
  rowChecksum,
  stateKey,
  usageKey,
} from './index-row.js';
import { SegmentUsage } from './segment-usage.js';

/**
 * LevelDB aborts the process on some damaged tables. This marker file exists during a full scan, so that after such an
 * abort the next start treats the index as damaged instead of crashing again.
 */
const walkMarker = 'WALK';
/** This marker file makes the next start rebuild the index, since that start might not run into the damage itself. */
const damageMarker = 'DAMAGED';
/** LevelDB's block cache for the index. The table keeps the rows that are used, and random hashes share no blocks. */
const indexCacheBytes = mib;
/** The newest tables of the index are verified when it opens, up to this size. */
const indexCheckAtStartBytesMax = 2 ** 22;

export class LevelIndex implements IndexDb {
  readonly #db: LevelDb;
  readonly #walkMarker: string;
  readonly #damageMarker: string;
  #walks = 0;
  #applying = false;
  #isClosed = false;

  private constructor(db: LevelDb, directory: string) {
    this.#db = db;
    this.#walkMarker = join(directory, walkMarker);
    this.#damageMarker = join(directory, damageMarker);
  }

  /** Creates the index if needed. Throws `corrupt` for damage or another format, `unavailable` if it is in use. */
  static async open(directory: string, options?: LevelDbOptions): Promise<LevelIndex> {
    if (await exists(join(directory, walkMarker))) {
      throw new CairnError('corrupt', `the process died while it read the index ${directory}`);
    }
    if (await exists(join(directory, damageMarker))) {
      throw new CairnError('corrupt', `damage was found in the index ${directory}`);
    }
    // LevelDB aborts the process if it compacts a table whose keys are out of order. It reports missing files itself.
    const flaw = await damagedTable(directory, indexCheckAtStartBytesMax).catch(() => undefined);
    if (flaw !== undefined) throw new CairnError('corrupt', `the index table ${flaw.path} is damaged: ${flaw.what}`);
    const db = await LevelDb.open(directory, 'the index', { cacheBytes: indexCacheBytes, ...options });
    try {
      await checkFormat(db);
      return new LevelIndex(db, directory);
    } catch (error) {
      await db.close();
      throw error;
    }
  }

  /** Deletes the index, even a damaged one. It must be closed. Succeeds if there is none. */
  static async destroy(directory: string): Promise<void> {
    // The marker comes first, since LevelDB would open a half-deleted index as if it were an
    // older one. Renaming the directory instead fails if it is part of a container image.
    const names = await nodeFileSystem.list(directory);
    if (names.length > 0) await writeFile(join(directory, damageMarker), '');
    for (const name of names) if (name !== damageMarker) await rm(join(directory, name), { recursive: true });
    await rm(directory, { recursive: true, force: true });
    // Version 0.1 left this directory if it was interrupted.
    await rm(`${directory}.deleted`, { recursive: true, force: true });
  }

  async position(): Promise<LogPosition | undefined> {
    return (await this.#guard(() => readState(this.#db))).position;
  }

  async apply(changes: readonly IndexChange[], position: LogPosition | undefined): Promise<void> {
    assert(!this.#applying, 'batches are applied one at a time');
    this.#applying = true;
    try {
      await this.#guard(() => this.#db.write((set) => this.#applyRows(set, changes, position)));
    } finally {
      this.#applying = false;
    }
  }

  async usage(): Promise<SegmentUsage> {
    return this.#guard(() => readUsage(this.#db));
  }

  async rows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]> {
    const keys = hashes.map(encodeRowKey);
    return this.#guard(async () => {
      const values = await this.#db.getMany(keys);
      return values.map((value, i) => value && decodeRow(keys[i]!, value));
    });
  }

  rowNow(hash: BlobHash): BlobRow | undefined {
    this.#refuseWhenClosed();
    const key = encodeRowKey(hash);
    try {
      const value = this.#db.getNow(key);
      return value && decodeRow(key, value);
    } catch (error) {
      this.#recordDamage(error);
      throw error;
    }
  }

  async #applyRows(set: SetRow, changes: readonly IndexChange[], position: LogPosition | undefined): Promise<void> {
    let { count, sum } = await readState(this.#db);
    const [usage] = await this.#db.getMany([usageKey]);
    const change = new SegmentUsage();
    const inBatch = new Map<string, Uint8Array | undefined>();
    for (let i = 0; i < changes.length; i += storeLimits.indexStepRowsMax) {
      const step = changes.slice(i, i + storeLimits.indexStepRowsMax);
      const keys = step.map(({ hash }) => encodeRowKey(hash));
      const stored = await this.#db.getMany(keys);
      for (const [k, { hash, row }] of step.entries()) {
        const key = keys[k]!;
        const name = hashKey(hash);
        const old = inBatch.has(name) ? inBatch.get(name) : stored[k];
        const value = row && encodeRow(key, row);
        if (old !== undefined) change.removeBlob(decodeRow(key, old));
        if (row !== undefined) change.addBlob(row);
        count += (value === undefined ? 0 : 1) - (old === undefined ? 0 : 1);
        sum += (value === undefined ? 0 : rowChecksum(value)) - (old === undefined ? 0 : rowChecksum(old));
        set(key, value);
        inBatch.set(name, value);
      }
    }
    set(usageKey, usage === undefined ? encodeUsage(change) : addToUsage(usage, change));
    set(stateKey, encodeState({ position, count, sum: modulo32(sum) }));
  }

  async *entries(): AsyncIterable<readonly IndexEntry[]> {
    this.#refuseWhenClosed();
    await this.#beginWalk();
    // A cursor reads a snapshot, so the state value, which comes first, matches the rows that follow.
    const cursor = this.#db.cursor({ gte: firstKey, lt: keysEnd });
    let state = emptyState;
    let count = 0;
    let sum = 0;
    try {
      for (;;) {
        const pairs = await this.#guard(() => cursor.next(storeLimits.indexStepRowsMax));
        if (pairs.length === 0) break;
        const entries: IndexEntry[] = [];
        for (const [key, value] of pairs) {
          if (isMetaKey(key)) {
            if (Buffer.compare(key, stateKey) === 0) state = decodeState(value);
            continue;
          }
          entries.push({ hash: decodeRowKey(key), row: decodeRow(key, value) });
          count += 1;
          sum = modulo32(sum + rowChecksum(value));
        }
        yield entries;
      }
    } finally {
      await allDone([cursor.close(), this.#endWalk()]);
    }
    if (count !== state.count || sum !== state.sum) {
      throw new CairnError('corrupt', `the index holds ${count} rows that do not match the ${state.count} written`);
    }
  }

  async list(after: BlobHash | undefined, limit: number): Promise<IndexEntry[]> {
    const from = after === undefined ? { gte: firstRowKey } : { gt: encodeRowKey(after) };
    return this.#guard(async () => {
      const pairs = await this.#db.list({ ...from, lt: keysEnd }, limit);
      return pairs.map(([key, value]) => ({ hash: decodeRowKey(key), row: decodeRow(key, value) }));
    });
  }

  async #beginWalk(): Promise<void> {
    this.#walks += 1;
    await this.#guard(() => writeFile(this.#walkMarker, ''));
  }

  async #endWalk(): Promise<void> {
    this.#walks -= 1;
    // If the marker cannot be removed, the next start rebuilds the index, which only takes time.
    if (this.#walks === 0) await rm(this.#walkMarker, { force: true }).catch(() => {});
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#db.close();
  }

  async #guard<T>(work: () => Promise<T>): Promise<T> {
    this.#refuseWhenClosed();
    try {
      return await work();
    } catch (error) {
      this.#recordDamage(error);
      throw error;
    }
  }

  #recordDamage(error: unknown): void {
    if (errorCode(error) !== 'corrupt') return;
    try {
      writeFileSync(this.#damageMarker, '');
      inheritOwner(this.#damageMarker);
    } catch {
      // Without the marker, the damage is found again later.
    }
  }

  #refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the index is closed');
  }
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}

async function checkFormat(db: LevelDb): Promise<void> {
  const [format] = await db.getMany([formatKey]);
  if (format === undefined) {
    const rows = await db.list({ gte: new Uint8Array(0) }, 1);
    if (rows.length > 0) throw new CairnError('corrupt', 'the index has no format marker');
    await db.write((set) => set(formatKey, formatValue));
  } else if (Buffer.compare(format, formatValue) !== 0) {
    throw new CairnError('corrupt', 'the index has an unknown format');
  }
}

async function readState(db: LevelDb): Promise<IndexState> {
  const [value] = await db.getMany([stateKey]);
  return value === undefined ? emptyState : decodeState(value);
}

async function readUsage(db: LevelDb): Promise<SegmentUsage> {
  const [value] = await db.getMany([usageKey]);
  return value === undefined ? new SegmentUsage() : decodeUsage(value);
}

function modulo32(value: number): number {
  return ((value % 2 ** 32) + 2 ** 32) % 2 ** 32;
}

export function levelIndexHome(directory: string, options?: LevelDbOptions): IndexHome {
  return {
    open: (makeSpace) => LevelIndex.open(directory, { ...options, makeSpace }),
    destroy: () => LevelIndex.destroy(directory),
  };
}
