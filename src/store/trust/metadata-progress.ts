// The file `metadata-reached` in a data directory: the newest metadata revision that this server has acknowledged. At
// startup the server compares it with the metadata before writing there, and so detects any older copy of `meta/` or
// `raft/`. Each transaction is recorded before it is acknowledged.
//
// With an external database, the server also records the revisions that other servers have reached. After a restore,
// their writes may overtake that revision before this server starts. So `metadata-written` has the revision of the one
// row that only this server writes, its generation, which stays old until the server is back.

import { join } from 'node:path';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { ProgressFile, readProgress } from '../../lib/log/progress-file.js';
import { currentRevision } from '../../meta/current-revision.js';
import { compareKeys } from '../../meta/keys.js';
import type { KvStore, Operation } from '../../meta/kv.js';
import { evidenceFiles } from './evidence-files.js';
import { distrustMetadata, knownMetadataFile } from './known-metadata.js';

/** How often a server records the revision of an external database, to notice a restore of it. */
const reachedRevisionMilliseconds = 1000;

const reachedPaths = (data: string) => evidenceFiles('metadata-reached').map((file) => join(data, file));
const writtenPath = (data: string) => join(data, 'metadata-written');

/** Undefined if the file and its copy are missing or torn. */
export function readReachedRevision(data: string): number | undefined {
  const revisions = reachedPaths(data).flatMap(readProgress);
  return revisions.length === 0 ? undefined : Math.max(...revisions);
}

/** Whether the file equals its copy, which releases before 0.5.0 and the offline commands do not update. */
export function isProgressInStep(data: string): boolean {
  const [file, copy] = reachedPaths(data).map((path) => readProgress(path)[0]);
  return file !== undefined && file === copy;
}

/** Call this when the metadata is replaced on purpose. No server may have the directory open. */
export async function forgetReachedRevision(data: string): Promise<void> {
  for (const path of [...reachedPaths(data), writtenPath(data)]) await nodeFileSystem.remove(path);
}

export interface ProgressDeps {
  readonly data: string;
  readonly kv: KvStore;
  readonly tasks: TaskRunner;
  /** With an external database: the row that only this server writes. */
  readonly ownKey: Uint8Array | undefined;
  /** Called once if recording fails. */
  onFailed(error: unknown): void;
}

/**
 * Distrusts the metadata if it was rolled back, and returns a wrapper that records each new revision. Call `stop` after
 * the last transaction.
 */
export async function trackProgress(deps: ProgressDeps): Promise<{ readonly kv: KvStore; stop(): void }> {
  const { data, kv, tasks, ownKey, onFailed } = deps;
  const isExternal = ownKey !== undefined;
  const opened = await currentRevision(kv);
  const ownRow = isExternal ? await kv.get(ownKey) : undefined;
  const reached = readReachedRevision(data);
  const isRowOlder = ownRow !== undefined && ownRow.revision < (readProgress(writtenPath(data))[0] ?? 0);
  if (isRowOlder || opened < (reached ?? 0)) await distrustMetadata(knownMetadataFile(data));
  if (reached === undefined) await forgetReachedRevision(data);
  const files = reachedPaths(data).map((path) => new ProgressFile(path, onFailed));
  const record = (revision: number) => {
    for (const file of files) file.record(revision);
  };
  const written = new ProgressFile(writtenPath(data), onFailed);
  record(opened);
  const putsOwnRow = (operation: Operation) => operation.kind === 'put' && compareKeys(operation.key, ownKey!) === 0;
  const tracked: KvStore = {
    get: (...request) => kv.get(...request),
    range: (...request) => kv.range(...request),
    count: (...request) => kv.count(...request),
    async txn(txn) {
      const result = await kv.txn(txn);
      record(result.revision);
      if (isExternal && result.succeeded && txn.success?.some(putsOwnRow)) written.record(result.revision);
      return result;
    },
    watch: (range, options) => kv.watch(range, options),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    close: () => kv.close(),
  };
  // Lets whichever server starts first after a restore notice it, even one that had no writes of its own.
  const recording = tasks.add({
    name: 'metadata-progress',
    intervalMilliseconds: reachedRevisionMilliseconds,
    hasFailureCondition: true,
    run: async () => record(await currentRevision(kv)),
  });
  if (isExternal) void recording.runNow();
  const stop = () => {
    // A database that does not respond must not delay the shutdown.
    void recording.close();
    for (const file of [...files, written]) file.close();
  };
  return { kv: tracked, stop };
}
