// Periodic compaction of the metadata's history. At the end of each interval, the revision that was current at its
// start becomes the oldest readable one.

import { metadataLimits } from '../base/limits/metadata.js';
import type { Task } from '../base/tasks/task.js';
import type { TaskRunner } from '../base/tasks/task-runner.js';
import type { KvStore } from './kv.js';

export function compactRegularly(kv: Pick<KvStore, 'status' | 'compact'>, tasks: TaskRunner): Task {
  let previous: number | undefined;
  const run = async (task: Task) => {
    const { revision } = await kv.status();
    // A restored database may not have reached that revision.
    if (previous !== undefined && previous <= revision && !task.isClosed) await kv.compact(previous);
    previous = revision;
  };
  return tasks
    .add({ name: 'metadata-compaction', intervalMilliseconds: metadataLimits.kvHistoryMilliseconds, run })
    .start();
}
