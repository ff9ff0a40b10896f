// LevelDB on a disk that may be full: real databases in a real directory, whose writes and openings fail when the test
// says so, and which then behave as LevelDB does. After a write to its log has failed, LevelDB accepts later writes, but
// the next opening does not find them. After an error in its background work, every write fails until the next opening.

import { Level } from 'level';
import type { LevelRows } from '../../src/lib/leveldb/level-recovery.js';

export type LevelFault =
  /** The log ends in a torn record. */
  | 'torn'
  /** The log has the whole record, but it can be read only after the next opening. */
  | 'whole'
  /** A compaction has failed earlier. */
  | 'background';

type Operation = { type: 'put'; key: Uint8Array; value: Uint8Array } | { type: 'del'; key: Uint8Array };

export class LevelDisk {
  /** Called at every write. */
  inject: () => LevelFault | undefined = () => undefined;
  /** While set, no database can be opened. */
  isFull = false;
  /** After a failed write, the next opening finds an empty database. */
  forgets = false;
  openings = 0;

  readonly create = (directory: string): LevelRows => {
    const rows: LevelRows = newLevel(directory);
    const [close, batch] = [rows.close.bind(rows), rows.batch.bind(rows)];
    const { _open: open } = rows as unknown as { _open(options: object): Promise<void> };
    /** What the next opening finds. Set once a write has failed. */
    let kept: Operation[] | undefined;
    let hasBackgroundError = false;

    const fail = async (fault: LevelFault, operations: readonly Operation[]): Promise<never> => {
      hasBackgroundError ||= fault === 'background';
      if (kept === undefined) {
        const all = await rows.iterator().all();
        kept = all.map(([key, value]) => ({ type: 'put', key, value }));
        if (fault === 'whole') kept.push(...operations);
      }
      throw noSpace();
    };

    const beginBatch = () => {
      const begun = batch();
      const operations: Operation[] = [];
      const [put, del, write] = [begun.put.bind(begun), begun.del.bind(begun), begun.write.bind(begun)];
      return Object.assign(begun, {
        put: (key: Uint8Array, value: Uint8Array) => operations.push({ type: 'put', key, value }) && put(key, value),
        del: (key: Uint8Array) => operations.push({ type: 'del', key }) && del(key),
        write: async (options: { sync: boolean }) => {
          const fault = hasBackgroundError ? 'background' : this.inject();
          await (fault === undefined ? write(options) : fail(fault, operations));
        },
      });
    };

    return Object.assign(rows, {
      _open: async (options: object) => {
        if (this.isFull) throw noSpace();
        this.openings++;
        await open.call(rows, options);
      },
      close: async () => {
        await close();
        if (kept === undefined) return;
        const next = newLevel(directory);
        await next.clear();
        if (!this.forgets) await next.batch(kept);
        await next.close();
        kept = undefined;
      },
      batch: (...changes: Parameters<LevelRows['batch']> | []) =>
        changes.length === 0 ? beginBatch() : batch(...(changes as Parameters<LevelRows['batch']>)),
    });
  };
}

function newLevel(directory: string): LevelRows {
  return new Level(directory, { keyEncoding: 'view', valueEncoding: 'view' });
}

/** The error has a code, as Node's own errors do: for an error of LevelDB's, the code under test would ask the real disk. */
function noSpace(): Error {
  return Object.assign(new Error('no space left on device'), { syscall: 'write', code: 'ENOSPC' });
}
