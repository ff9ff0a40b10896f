// How a server handles a failure of its Raft thread, tested with stub threads.

import { expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { startRaftThread } from '../../../src/server/threads/raft-thread.js';

// Threads load only compiled code.
const channelModule = new URL('../../../dist/server/threads/channel.js', import.meta.url);

/** A thread that reports that it is open, and then runs this code. */
function thread(work: string): URL {
  const code = `
    import { parentPort, workerData } from 'node:worker_threads';
    import { Channel } from '${channelModule}';
    parentPort.postMessage({ 'watch:import': ['as under node --watch'] });
    const channel = new Channel(workerData.port);
    channel.expose('node', { open: () => void (${work}), close: () => {} });`;
  return new URL(`data:text/javascript,${encodeURIComponent(code)}`);
}

const logger = { info: () => {}, warn: () => {}, fatal: () => {} };
const data = {} as Parameters<typeof startRaftThread>[0]['data'];

it.each([
  { name: 'throws', work: "setTimeout(() => { throw new Error('broken'); })" },
  { name: 'exits', work: 'setTimeout(() => process.exit(0))' },
])('a thread that $name is reported once, and later calls fail', async ({ work }) => {
  const onFailed = vi.fn();
  const { kv } = await startRaftThread({ data, logger, onFailed, script: thread(work) });
  await expect.poll(() => onFailed).toHaveBeenCalledTimes(1);
  expect(await kv.get(new Uint8Array(1)).catch(errorCode)).toBe('unavailable');
  await kv.close();
  expect(onFailed).toHaveBeenCalledTimes(1);
});

it('a node that announces its failure is reported once', async () => {
  const say = "channel.notifier('host').failed({ code: 'storage', message: 'the disk is gone' })";
  const onFailed = vi.fn();
  const { kv } = await startRaftThread({ data, logger, onFailed, script: thread(`${say}, ${say}`) });
  await expect.poll(() => onFailed).toHaveBeenCalledTimes(1);
  await kv.close();
  expect(onFailed).toHaveBeenCalledTimes(1);
});

it('a thread that is closed is not reported as failed', async () => {
  const onFailed = vi.fn();
  const { kv } = await startRaftThread({ data, logger, onFailed, script: thread('0') });
  await kv.close();
  expect(onFailed).not.toHaveBeenCalled();
});
