// The runner of a server's background work. Each task has its own timer, so none waits for another's turn. Tasks share
// only the time budget of `BackgroundTime`. The component that adds a task must close it.

import { BackgroundTime } from './background-time.js';
import { Task, type TaskDeps, type TaskSpec } from './task.js';
import type { TaskStatus } from './task-status.js';

export class TaskRunner {
  readonly #deps: TaskDeps;

  constructor({ clock, report }: Pick<TaskDeps, 'clock' | 'report'>) {
    this.#deps = { clock, report, time: new BackgroundTime(clock), active: new Set() };
  }

  /** The task neither runs nor is listed until it is started, woken or run. */
  add(spec: TaskSpec): Task {
    return new Task(spec, this.#deps);
  }

  /** Sorted by name. */
  list(): TaskStatus[] {
    return Array.from(this.#deps.active, (task) => task.status()).sort((a, b) => (a.name < b.name ? -1 : 1));
  }
}
