// The first node of a cluster has neither --peers nor --join, and starts without its volume.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';

const slowly = { interval: 500 };

it('a node that starts a new cluster in the place of a member stops, and both clusters say why', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-volume-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
  const start = async (n: number, data: string, ...more: string[]) => {
    const node = ['--meta', 'raft', '--node-id', `node-${n}`, '--data', join(directory, data), '--gateway', 'all'];
    const ports = ['--peer-listen', addresses[n - 1]!, '--listen', addresses[n + 2]!];
    const joins = n === 1 ? [] : ['--join', addresses[0]!];
    const server = await startCairnServer([...node, ...ports, ...joins, ...more], { ownProcess: true });
    onTestFinished(async () => void (await server.stop('SIGKILL')));
    return server;
  };
  const call = async (url: string, method = 'GET') => {
    const response = await fetch(url, { method, ...(method === 'PUT' && { body: 'value' }) });
    return [response.status, await response.text()] as const;
  };
  const codesAt = async (server: string) => {
    const { problems } = JSON.parse((await runCairn(['status', '--json'], { server })).stdout);
    return (problems as { code: string; node?: string }[]).map(({ code, node }) => `${code} ${node}`);
  };
  const first = await start(1, 'n1');
  const others = await Promise.all([start(2, 'n2'), start(3, 'n3')]);
  const server = others[0].url;
  await expect
    .poll(async () => (await runCairn(['cluster', 'members'], { server })).stdout.match(/voter/g), slowly)
    .toHaveLength(3);
  await expect.poll(() => call(`${server}/cache/team/kept`, 'PUT'), slowly).toEqual([200, '']);
  await first.stop('SIGKILL');

  // The others are frozen, as after a power failure, so the node serves before they call it.
  for (const { child } of others) child.kill('SIGSTOP');
  const empty = await start(1, 'empty', '--workers', '1');
  expect(await call(`${empty.url}/cache/team/early`, 'PUT')).toEqual([200, '']);
  for (const { child } of others) child.kill('SIGCONT');
  for (const probe of ['healthz', 'readyz']) {
    await expect.poll(() => call(`${empty.url}/${probe}`)).toEqual([503, expect.stringContaining('wrong_directory')]);
  }
  expect((await call(`${empty.url}/cache/team/late`, 'PUT'))[0]).toBe(503);
  for (const command of [
    ['put', '-'],
    ['meta', 'put', 'key', 'value'],
  ]) {
    expect((await runCairn(command, { server: empty.url, input: 'late' })).code).not.toBe(0);
  }
  expect(await codesAt(empty.url)).toContain('wrong_directory node-1');
  expect(empty.stderr()).toContain('cairn cluster replace node-1');
  await expect.poll(() => codesAt(server), slowly).toContain('other_cluster node-1');
  expect(await codesAt(server)).not.toContain('clock_skew node-1');
  await empty.stop();

  // The leader calls it immediately, so the node usually exits during its start.
  await expect.poll(async () => (await runCairn(['meta', 'put', 'key', 'value'], { server })).code, slowly).toBe(0);
  for (const data of ['empty', 'empty-again']) {
    const outcome = await start(1, data).then(
      async (late) => {
        await expect.poll(async () => (await call(`${late.url}/healthz`))[0]).toBe(503);
        await late.stop();
        return late.stderr();
      },
      (error: Error) => error.message,
    );
    expect(outcome).toContain('cairn cluster replace node-1');
  }

  const back = await start(1, 'n1');
  await expect.poll(() => call(`${back.url}/cache/team/kept`), slowly).toEqual([200, 'value']);
  await expect.poll(() => codesAt(server), slowly).not.toContain('other_cluster node-1');
});
