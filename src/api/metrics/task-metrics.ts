// The metrics of the background tasks.

import type { MetricObject } from 'prom-client';
import type { TaskStatus } from '../../base/tasks/task-status.js';
import { metric } from './counters.js';

export function taskMetrics(tasks: readonly TaskStatus[]): MetricObject[] {
  const each = (read: (task: TaskStatus) => number | undefined) =>
    tasks.flatMap((task) => {
      const value = read(task);
      return value === undefined ? [] : [{ labels: { task: task.name }, value }];
    });
  return [
    metric(
      'counter',
      'cairn_task_runs_total',
      'Finished runs of each background task.',
      each(({ runsCount }) => runsCount),
    ),
    metric(
      'counter',
      'cairn_task_failures_total',
      'Failed runs of each background task.',
      each(({ failuresCount }) => failuresCount),
    ),
    metric(
      'gauge',
      'cairn_task_last_run_timestamp_seconds',
      "When the task's last run ended, in Unix time.",
      each(({ lastRun }) => lastRun && lastRun.endedAt / 1000),
    ),
    metric(
      'gauge',
      'cairn_task_last_error_timestamp_seconds',
      "The time of the task's last error, in Unix time.",
      each(({ lastError }) => lastError && lastError.at / 1000),
    ),
    metric(
      'gauge',
      'cairn_task_backlog',
      'Items that wait for the task.',
      each(({ backlog }) => backlog),
    ),
  ];
}
