// The route that lists this server's background tasks.

import { Type } from '@sinclair/typebox';
import { formatTime } from '../../../base/clock.js';
import { errorCode } from '../../../base/errors.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { type ListedTask, type TaskStatus, taskStates } from '../../../base/tasks/task-status.js';
import { publicMessageWithCause } from '../../common/error-map.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { count, oneOf, time } from './schemas.js';

const task = Type.Object({
  name: Type.String(),
  state: oneOf(taskStates),
  runs: count,
  failures: count,
  last_run: Type.Optional(Type.Object({ ended_at: time, seconds: Type.Number() })),
  last_error: Type.Optional(Type.Object({ at: time, code: Type.String(), message: Type.String() })),
  backlog: Type.Optional(count),
});

export function taskRoute(tasks: Pick<TaskRunner, 'list'>): ApiRoute {
  return apiRoute({
    method: 'GET',
    path: '/api/v1/tasks',
    need: 'read',
    summary: "List this server's background tasks, with the last run, last error and backlog of each",
    data: Type.Object({ tasks: Type.Array(task) }, { $id: 'BackgroundTasks' }),
    handle: async () => ({ tasks: tasks.list().map(taskData) }),
  });
}

function taskData({ name, state, runsCount, failuresCount, lastRun, lastError, backlog }: TaskStatus): ListedTask {
  return {
    name,
    state,
    runs: runsCount,
    failures: failuresCount,
    ...(lastRun && {
      last_run: { ended_at: formatTime(lastRun.endedAt), seconds: Math.round(lastRun.milliseconds) / 1000 },
    }),
    ...(lastError && {
      last_error: {
        at: formatTime(lastError.at),
        code: errorCode(lastError.error),
        message: publicMessageWithCause(lastError.error),
      },
    }),
    ...(backlog !== undefined && { backlog }),
  };
}
