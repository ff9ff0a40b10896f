// Fault injection for a real LevelDB: writes and opens fail on demand, as on a full disk, with LevelDB's aftereffects.
// After a failed log write, later writes succeed but are lost on reopen. After a background error, every write fails
// until reopen.

import { Level } from 'level';
import type { LevelRows } from '../../../src/lib/leveldb/level-recovery.js';

export type LevelFault =
  /** The log ends in a torn record. */
  | 'torn'
  /** The record is complete in the log, but visible only after reopen. */
  | 'whole'
  /** A compaction has failed earlier. */
  | 'background';

type Operation = { type: 'put'; key: Uint8Array; value: Uint8Array } | { type: 'del'; key: Uint8Array };

export class LevelDisk {
  /** Called at every write. */
  inject: () => LevelFault | undefined = () => undefined;
  /** While set, no database can be opened. */
  isFull = false;
  /** After a failed write, reopening finds an empty database. */
  forgets = false;
  /** The system's code of each failure. */
  code = 'ENOSPC';
  openings = 0;

  readonly create = (directory: string): LevelRows => {
    const rows: LevelRows = newLevel(directory);
    const [close, batch] = [rows.close.bind(rows), rows.batch.bind(rows)];
    const { _open: open } = rows as unknown as { _open(options: object): Promise<void> };
    /** The contents after reopen. Set once a write has failed. */
    let kept: Operation[] | undefined;
    let hasBackgroundError = false;

    const fail = async (fault: LevelFault, operations: readonly Operation[]): Promise<never> => {
      hasBackgroundError ||= fault === 'background';
      if (kept === undefined) {
        const all = await rows.iterator().all();
        kept = all.map(([key, value]) => ({ type: 'put', key, value }));
        if (fault === 'whole') kept.push(...operations);
      }
      throw systemError(this.code);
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
        if (this.isFull) throw systemError(this.code);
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

/**
 * Has a Node-style error code. For a LevelDB-style error, the code under test would check the real disk's free space.
 */
function systemError(code: string): Error {
  return Object.assign(new Error(code), { syscall: 'write', code });
}
