// A server in this process whose background work a test can drive, instead of polling for its results.

import { setTimeout as sleep } from 'node:timers/promises';
import type { TaskRunner } from '../../../src/base/tasks/task-runner.js';
import { type OpenStorage, openStorage } from '../../../src/server/backend/open-storage.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { type RunningServer, startServer } from '../../../src/server/server.js';
import { SkippingClock } from '../time/skipping-clock.js';

export interface DrivenServer extends RunningServer {
  /**
   * Lets so many seconds pass on the server's clock, without waiting for them. After each second, the background tasks that have
   * become due run until all are idle. The default covers the delays with which tasks follow a request and each other.
   * The clocks of workers, of clients and of other servers do not move.
   */
  runTasks(seconds?: number): Promise<void>;
}

export async function startDrivenServer(config: ServerConfig, open: OpenStorage = openStorage): Promise<DrivenServer> {
  const clock = new SkippingClock();
  let tasks: TaskRunner;
  const openWithTasks: OpenStorage = (deps) => {
    tasks = deps.tasks;
    return open(deps);
  };
  const untilIdle = async () => {
    // A task may have woken another one, whose timer fires in this pause.
    do await sleep(1);
    while (tasks.list().some(({ state }) => state === 'running'));
  };
  return {
    ...(await startServer(config, openWithTasks, clock)),
    async runTasks(seconds = 10) {
      await untilIdle();
      for (let second = 0; second < seconds; second++) {
        clock.skip(1000);
        await untilIdle();
      }
    },
  };
}
