// The health check of the background tasks.

import { publicMessageWithCause } from '../../api/common/error-map.js';
import { taskLimits } from '../../base/limits/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import type { TaskStatus } from '../../base/tasks/task-status.js';
import type { Finding, HealthCheck } from './health-monitor.js';

export function taskCheck(tasks: Pick<TaskRunner, 'list'>): HealthCheck {
  return { part: 'server', read: () => tasks.list().flatMap((task) => findingOf(task) ?? []) };
}

function findingOf({ name, state, lastError, backlog, hasFailureCondition }: TaskStatus): Finding | undefined {
  const finding = (code: string, problem: string, advice: string): Finding => ({
    code,
    state: 'degraded',
    message: `the background task ${name} ${problem}`,
    advice,
  });
  if (state === 'failing' && !hasFailureCondition) {
    const advice = "read the server's log, and fix the cause; the task retries by itself";
    return finding('task_fails', `keeps failing: ${publicMessageWithCause(lastError?.error)}`, advice);
  }
  if (state === 'stalled') {
    const advice = "check that the server's storage and metadata respond; if they do, restart the server";
    return finding(
      'task_stalled',
      `has made no progress for ${taskLimits.taskStalledMilliseconds / 60_000} minutes`,
      advice,
    );
  }
  if (state === 'behind') {
    const advice = 'check the latency of the storage, or spread the writes over more servers';
    return finding('task_behind', `is falling behind, with a backlog of ${backlog}`, advice);
  }
  return undefined;
}
