// Files and upload sessions on a machine that can crash.

import { ByteBudget } from '../../src/base/async/byte-budget.js';
import { BatchingStore } from '../../src/base/store/batching-store.js';
import type { Chunking } from '../../src/format/chunk/chunking.js';
import { KvState } from '../../src/meta/kv-state.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import type { RowChange, RowDb } from '../../src/meta/row-db.js';
import { NamedFiles } from '../../src/names/file/named-files.js';
import { UploadSessions } from '../../src/names/file/session/upload-sessions.js';
import { UploadRuns } from '../../src/names/file/upload-runs.js';
import { StagingFiles } from '../../src/store/cas/files/staging-files.js';
import type { MemoryRowDb } from '../support/metadata/memory-row-db.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { noWriteHooks } from '../support/stores/no-hooks.js';
import { withoutDeletions } from '../support/stores/without-deletions.js';
import { ManualClock } from '../support/time/manual-clock.js';
import { type Disk, Machine } from './machine.js';

export interface Setting {
  readonly chunking: Chunking;
  readonly budgetBytes: number;
  /** Uploads gather runs of this size, as if others ran beside them. */
  readonly runBytes?: number;
}

/** Metadata that is durable once acknowledged, and that stops when the machine crashes. */
function rowsOn(disk: Disk, rows: MemoryRowDb): RowDb {
  return {
    getMany: (keys) => rows.getMany(keys),
    cursor: (bounds, options) => rows.cursor(bounds, options),
    snapshot: () => rows.snapshot(),
    async write(changes: readonly RowChange[]) {
      if (disk.fs.crashed) throw new Error('the machine has stopped');
      await rows.write(changes);
    },
    close: async () => {},
  };
}

export interface Running {
  readonly kv: LevelKv;
  readonly machine: Machine;
  readonly sessions: UploadSessions;
  readonly files: NamedFiles;
}

export async function startFiles(
  disk: Disk,
  rows: MemoryRowDb,
  random: SeededRandom,
  setting: Setting,
): Promise<Running> {
  const machine = await Machine.start(disk, 'disk', random);
  const kv = new LevelKv(await KvState.open(rowsOn(disk, rows)), 'test');
  const clock = new ManualClock();
  const { runBytes = 0 } = setting;
  const runs = new UploadRuns({
    clock,
    runBytes,
    memoryBytes: runBytes,
    freeBytes: () => 0,
    rollLog: () => machine.store.rollLog(),
  });
  runs.noteBatch = () => runBytes > 0;
  const deps = {
    runs,
    store: new BatchingStore(machine.store, 'chunks'),
    retention: withoutDeletions(kv),
    ...noWriteHooks,
    kv,
    staging: await StagingFiles.open(machine.fs, '/data/staging'),
    clock,
    random,
    chunking: setting.chunking,
    budget: new ByteBudget(setting.budgetBytes),
    isShared: () => false,
  };
  return { kv, machine, sessions: new UploadSessions(deps), files: new NamedFiles(deps) };
}
