import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { taskLimits } from '../../../src/base/limits/task.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { openStorage } from '../../../src/server/backend/open-storage.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { startServer } from '../../../src/server/server.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { readProjectFile } from '../../support/runner/source-tree.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

it('shows tasks that fail, never end or fall behind in `cairn status`, while another keeps running', () =>
  withDirectory(async (data) => {
    const clock = new ManualClock();
    const tasks = tasksOn(clock);
    const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];
    const server = await startServer(serverConfig({ data, listen, workers: 0, logLevel: 'silent' }), (deps) => {
      // The server also lists the tasks on the test's clock.
      const list = deps.tasks.list.bind(deps.tasks);
      vi.spyOn(deps.tasks, 'list').mockImplementation(() => [...tasks.list(), ...list()]);
      return openStorage(deps);
    });
    try {
      const { url } = server.listeners[0]!;
      const intervalMilliseconds = taskLimits.taskStalledMilliseconds / 10;
      const ending = Promise.withResolvers<void>();
      let isBroken = true;
      const cause = Object.assign(new Error(data), { code: 'ENOENT', syscall: 'rename', path: data });
      const fail = () => {
        if (isBroken) throw new CairnError('storage', `cannot write ${data}`, { cause });
      };
      const specs = [
        { name: 'broken', run: fail },
        { name: 'endless', run: () => ending.promise },
        { name: 'slow', run() {}, backlog: () => (isBroken ? 7 : 0), backlogMax: 1 },
        { name: 'well', run() {} },
      ];
      for (const spec of specs) tasks.add({ ...spec, intervalMilliseconds }).start();
      for (let step = 0; step < 11; step++) clock.advance(intervalMilliseconds);

      const unwell = await runCairn(['status', '--tasks', '--json'], { server: url });
      const report = JSON.parse(unwell.stdout);
      expect(unwell.code).toBe(exitCodes.unwell);
      expect(unwell.stdout).not.toContain(data);
      expect(report.problems).toMatchObject([
        { code: 'task_fails', message: expect.stringContaining('broken') },
        { code: 'task_stalled', message: expect.stringContaining('endless') },
        { code: 'task_behind', message: expect.stringContaining('slow') },
      ]);
      expect(report.tasks.slice(0, specs.length)).toMatchObject([
        { state: 'failing', failures: 11, last_error: { code: 'storage' } },
        { state: 'stalled', runs: 0 },
        { state: 'behind', backlog: 7 },
        { state: 'idle', runs: 11, failures: 0 },
      ]);
      const page = readProjectFile('docs/reference/tasks.md');
      for (const { name } of report.tasks.slice(specs.length)) expect(page).toContain(`\`${name}\``);
      const metrics = await (await fetch(`${url}/metrics`)).text();
      expect(metrics).toContain('cairn_task_failures_total{task="broken"} 11\n');
      expect(metrics).toContain('cairn_task_backlog{task="slow"} 7\n');

      isBroken = false;
      ending.resolve();
      clock.advance(taskLimits.taskRetryMilliseconds);
      await nextTurn();
      const well = await runCairn(['status', '--tasks'], { server: url });
      expect(well.code).toBe(0);
      expect(well.stdout).toMatch(/^broken +idle .* 11 .* storage failed \(ENOENT, rename\)$/m);
      expect(well.stdout).toMatch(/^store-upkeep /m);

      vi.spyOn(tasks, 'list').mockImplementation(() => {
        throw new CairnError('not_found', 'no such route');
      });
      const old = await runCairn(['status', '--tasks', '--json'], { server: url });
      expect(JSON.parse(old.stdout).tasks_error).toMatchObject({ code: 'not_found' });
    } finally {
      await server.close();
    }
  }));
