// A real server, one of whose three workers blocks. Each test waits for the server's own limits.

import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { blockWorker, mortalWorkers } from '../support/processes/mortal-workers.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('stuck');

async function startBlocked(how: 'loop' | 'sleep', data: string) {
  const args = ['--data', `${directory}/${data}`, '--workers', '3', '--cache', '50MiB', '--drain-seconds', '1'];
  const server = await startCairnServer(args, { ownProcess: true, env: mortalWorkers });
  onTestFinished(() => server.stop('SIGKILL').then(() => {}));
  const read = (path: string, signal?: AbortSignal) =>
    new Promise<string>((resolve, reject) => {
      get(server.url + path, { agent: false, signal }, (response) => resolve(text(response))).on('error', reject);
    });
  const ended = blockWorker(server.url, how);
  // An early connection may go to the blocked worker.
  await expect.poll(() => read('/api/v1/health', AbortSignal.timeout(2000))).toContain('worker_silent');
  return { server, read, ended };
}

it.each(['loop', 'sleep'] as const)('serves around a worker that blocks in a %s, and then replaces it', async (how) => {
  const { server, read, ended } = await startBlocked(how, how);
  const responses = await Promise.all(Array.from({ length: 9 }, () => read('/metrics')));
  for (const metrics of responses) expect(metrics).toContain('cairn_worker_deaths_total 0');
  expect(await runCairn(['cache', 'ls'], { server: server.url })).toMatchObject({ code: 0 });
  await ended;
  await expect.poll(() => server.stderr()).toMatch(/did not respond.*a worker has died/);
  const health = await read('/api/v1/health');
  expect([health.includes('worker_died'), health.includes('worker_silent')]).toEqual([true, false]);
  expect(await server.stop()).toBe(0);
});

it('stops without a worker that blocks', async () => {
  const { server } = await startBlocked('sleep', 'stopped');
  expect(await server.stop()).toBe(0);
  expect(server.stderr()).not.toContain('a worker has died');
});
