// The services of the process that nearly every step of the composition needs.

import type { Logger } from 'pino';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import { TaskRunner } from '../../base/tasks/task-runner.js';

export interface Runtime {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
}

/** A server's main thread also runs its background work. */
export interface MainRuntime extends Runtime {
  readonly tasks: TaskRunner;
}

export function newTaskRunner({ clock, logger }: Pick<Runtime, 'clock' | 'logger'>): TaskRunner {
  return new TaskRunner({ clock, report: (level, message, details) => logger[level](details, message) });
}
