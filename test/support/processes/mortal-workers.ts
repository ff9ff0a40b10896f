// Lets a test kill a worker thread of a real server with an uncaught exception, or block it.

import { once } from 'node:events';
import { type Agent, get } from 'node:http';

const [header, blockHeader] = ['x-kill-worker', 'x-block-worker'];

const preload = `
  import { subscribe } from 'node:diagnostics_channel';
  import { isMainThread } from 'node:worker_threads';
  if (!isMainThread) subscribe('http.server.request.start', ({ request }) => {
    if ('${header}' in request.headers) throw new Error('a defect');
    if (request.headers['${blockHeader}'] === 'loop') for (;;);
    if ('${blockHeader}' in request.headers) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

/** The environment for a server in a process of its own. */
export const mortalWorkers = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` };

/** Resolves when the worker that got the connection is dead. */
export async function killWorker(url: string, agent: Agent | false = false): Promise<void> {
  await once(get(`${url}/healthz`, { agent, headers: { [header]: '1' } }), 'error');
}

/** Resolves when the worker that got the connection has ended. */
export async function blockWorker(url: string, how: 'loop' | 'sleep'): Promise<void> {
  await once(get(`${url}/healthz`, { agent: false, headers: { [blockHeader]: how } }), 'error');
}
