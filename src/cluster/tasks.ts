// The progress of background tasks, stored in the metadata so that any node can report it. Progress is written at most
// once a second. The oldest completed tasks are pruned when there are more than `recoveryTasksCountMax`.

import { type Clock, sleep } from '../base/clock.js';
import { type BlobHash, hashLength, toHash } from '../base/digest.js';
import { callLimits } from '../base/limits/call.js';
import { clusterLimits } from '../base/limits/cluster.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey } from '../meta/keys.js';
import type { KvStore, Operation } from '../meta/kv.js';
import type { RecoveryTask } from './cluster.js';

/** Recovery tasks that one transaction updates, and old ones that it deletes. */
const tasksPerTxnCountMax = 32;

export interface ClusterTask {
  readonly taskId: string;
  /** Such as `recovery`. */
  readonly kind: string;
  readonly phase: 'waiting' | 'running' | 'completed';
  readonly done: number;
  readonly total: number;
  /** Milliseconds of Unix time, like `changedAt`. */
  readonly startedAt: number;
  readonly changedAt: number;
  readonly nodeId: string;
  readonly recovery?: Pick<RecoveryTask, 'priority' | 'mendedCopies' | 'lostChunks'> | undefined;
}

export type TaskReport = Omit<ClusterTask, 'changedAt' | 'nodeId'>;

export interface TasksDeps {
  readonly nodeId: string;
  readonly kv: Pick<KvStore, 'txn'>;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'under' | 'onChange'>;
  readonly clock: Clock;
  readonly onFailed: (error: unknown) => void;
}

export const tasksPrefix = 'cluster/tasks/';

export class Tasks {
  readonly #stopping = new AbortController();
  /** Reports that are not written yet, by task id. */
  readonly #changed = new Map<string, ClusterTask>();
  #writing: Promise<void> | undefined;

  constructor(private readonly deps: TasksDeps) {}

  /** Deletes the tasks that this node left unfinished when it last stopped. No node resumes them. */
  async forgetUnfinished(): Promise<void> {
    const { kv, rows, nodeId } = this.deps;
    const left = [...rows.under(tasksPrefix)].filter(({ value }) => {
      const task = decodeTask(value);
      return task.nodeId === nodeId && task.phase !== 'completed';
    });
    if (left.length > 0) await kv.txn({ success: left.slice(0, tasksPerTxnCountMax).map(deletion) });
  }

  find(taskId: string): ClusterTask | undefined {
    const row = this.deps.rows.get(tasksPrefix + taskId);
    return row && decodeTask(row.value);
  }

  /** Calls back after any row under `cluster/` has changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    return this.deps.rows.onChange(listener);
  }

  /** Resolves when the task is stored, so that any node can find it. */
  async begin(task: TaskReport): Promise<void> {
    await this.deps.kv.txn({ success: [put(this.#now(task))] });
  }

  report(task: TaskReport): void {
    this.#changed.set(task.taskId, this.#now(task));
    this.#writing ??= this.#write();
  }

  #now(task: TaskReport): ClusterTask {
    const { clock, nodeId } = this.deps;
    return { ...task, nodeId, changedAt: clock.now() };
  }

  /** Resolves when the last report is written. */
  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#writing;
  }

  /** Never rejects. */
  async #write(): Promise<void> {
    const { kv, clock, onFailed } = this.deps;
    while (this.#changed.size > 0) {
      const tasks = [...this.#changed.values()].slice(0, tasksPerTxnCountMax);
      for (const { taskId } of tasks) this.#changed.delete(taskId);
      await kv.txn({ success: [...tasks.map(put), ...this.#pruned(tasks)] }).catch(onFailed);
      await sleep(clock, callLimits.progressReportMilliseconds, this.#stopping.signal);
    }
    this.#writing = undefined;
  }

  /** Returns operations that delete the oldest completed tasks beyond the limit. */
  #pruned(written: readonly ClusterTask[]): Operation[] {
    const rows = [...this.deps.rows.under(tasksPrefix)];
    const ended = rows
      .map(({ key, value }) => ({ key, task: decodeTask(value) }))
      .filter(({ task }) => task.phase === 'completed' && !written.some(({ taskId }) => taskId === task.taskId))
      .sort((a, b) => a.task.changedAt - b.task.changedAt);
    const excess = Math.min(rows.length - clusterLimits.recoveryTasksCountMax, tasksPerTxnCountMax);
    return ended.slice(0, Math.max(0, excess)).map(deletion);
  }
}

function put(task: ClusterTask): Operation {
  return { kind: 'put', key: textKey(tasksPrefix + task.taskId), value: encodeTask(task) };
}

function deletion({ key }: { readonly key: Uint8Array }): Operation {
  return { kind: 'delete', range: { start: key } };
}

function encodeTask({ recovery, ...task }: ClusterTask): Uint8Array {
  if (recovery === undefined) return encodeJsonRow({ version: 1, ...task });
  const { priority, mendedCopies, lostChunks } = recovery;
  const lost = Buffer.concat(lostChunks).toString('base64');
  return encodeJsonRow({ version: 1, ...task, recovery: { priority, mendedCopies, lost } });
}

/** Throws `corrupt` for an invalid row. */
export function decodeTask(value: Uint8Array): ClusterTask {
  const { recovery, ...task } = decodeJsonRow(value) as Omit<ClusterTask, 'recovery'> & {
    readonly recovery?: Pick<RecoveryTask, 'priority' | 'mendedCopies'> & { readonly lost: string };
  };
  if (recovery === undefined) return task;
  const { priority, mendedCopies, lost } = recovery;
  const bytes = Buffer.from(lost, 'base64');
  const lostChunks = Array.from(
    { length: bytes.length / hashLength },
    (_, at): BlobHash => toHash(new Uint8Array(bytes.subarray(at * hashLength, (at + 1) * hashLength))),
  );
  return { ...task, recovery: { priority, mendedCopies, lostChunks } };
}
