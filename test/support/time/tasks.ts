// A runner of background tasks that passes their logged errors to the test.

import type { Clock } from '../../../src/base/clock.js';
import { TaskRunner } from '../../../src/base/tasks/task-runner.js';

export function tasksOn(clock: Clock, onFailed: (error: unknown) => void = () => {}): TaskRunner {
  return new TaskRunner({ clock, report: (level, _message, { err }) => level === 'info' || onFailed(err) });
}
