// Waits for a server's background tasks.

import { setTimeout as sleep } from 'node:timers/promises';
import type { ListedTask } from '../src/base/tasks/task-status.js';

export async function readTask(url: string, name: string): Promise<ListedTask> {
  const { data } = (await (await fetch(`${url}/api/v1/tasks`)).json()) as { data: { tasks: ListedTask[] } };
  const task = data.tasks.find((each) => each.name === name);
  if (task === undefined || task.state === 'failing') throw new Error(`the task ${name} is missing, or fails`);
  return task;
}

/** Resolves when the task has run again, and has then been idle without a backlog for a second. */
export async function untilTaskRests(url: string, name: string): Promise<void> {
  const first = await readTask(url, name);
  for (let before = first; ;) {
    await sleep(1000);
    const task = await readTask(url, name);
    if (task.runs > first.runs && task.runs === before.runs && task.state === 'idle' && !task.backlog) return;
    before = task;
  }
}
