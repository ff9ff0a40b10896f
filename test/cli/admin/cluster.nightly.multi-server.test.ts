// cairn cluster against real processes: membership, leadership, and recovery from quorum loss.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { RaftProcesses } from '../../support/cluster/raft-processes.js';
import { runCairn } from '../../support/processes/cairn-process.js';

let directory: string;
let group: RaftProcesses;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-cluster-'));
  group = await RaftProcesses.start(directory, 3);
});

afterEach(async () => {
  await group?.stop();
  await rm(directory, { recursive: true, force: true });
});

const cairn = (name: string, args: readonly string[]) => runCairn(args, { server: group.urlOf(name)! });

/** Polls until a command prints this. Polls slowly, because the servers need the CPU. */
function prints(name: string, args: readonly string[], text: RegExp): Promise<void> {
  return expect.poll(async () => (await cairn(name, args)).stdout, { interval: 500 }).toMatch(text);
}

it('lists members, transfers leadership, and replaces a member', async () => {
  const first = (await group.leader())!;
  const members = await cairn('master-2', ['cluster', 'members']);
  expect(members.stdout).toMatch(/^(master-[123]\t127\.0\.0\.1:\d+\tvoter\n){3}$/);

  const follower = group.names.find((name) => name !== first)!;
  expect((await cairn(follower, ['cluster', 'transfer', first])).code).not.toBe(0);
  expect((await cairn(first, ['cluster', 'transfer', follower])).code).toBe(0);
  await expect.poll(() => group.leader()).toBe(follower);

  expect((await cairn(follower, ['cluster', 'leave', 'unknown'])).code).not.toBe(0);
  await group.kill(first);
  const left = await cairn(follower, ['cluster', 'leave', first]);
  expect(left).toMatchObject({ code: 0 });
  expect(left.stdout.split('\n').length).toBe(3);
  await cairn(follower, ['meta', 'put', 'key', 'value']);
  await group.join('master-4');
  await prints('master-4', ['cluster', 'members'], /master-4\t\S+\tvoter/);
  expect((await cairn('master-4', ['meta', 'get', 'key'])).stdout).toBe('value');
});

it('lists the nodes, and puts one into maintenance', async () => {
  const row = (name: string, status: string) =>
    new RegExp(`^${name}\t${status}\thttp://127\\.0\\.0\\.1:\\d+\tmaster\t`, 'm');
  const { stdout: nodes } = await cairn('master-2', ['cluster', 'nodes']);
  for (const name of group.names) expect(nodes).toMatch(row(name, 'online'));
  expect((await cairn('master-1', ['cluster', 'status'])).stdout).toMatch(/^cairn-\w+ is healthy: 3 nodes, 3 online; /);
  const inMaintenance = await cairn('master-1', ['cluster', 'maintenance', 'master-3', 'on']);
  expect(inMaintenance.stdout).toMatch(row('master-3', 'maintenance'));
  // New writes go to the other nodes.
  const stored = await cairn('master-3', ['put', 'package.json']);
  expect(stored).toMatchObject({ code: 0 });
  const repaired = await cairn('master-1', ['cluster', 'repair', stored.stdout.slice(7, 15)]);
  expect(repaired.stdout).toBe('1 blob is intact; 0 replicas repaired\n');
  expect(await cairn('master-1', ['cluster', 'repair', '00'.repeat(32)])).toMatchObject({ code: 3, stdout: '' });
  await prints('master-2', ['cluster', 'status'], /degraded/);
  await cairn('master-2', ['cluster', 'maintenance', 'master-3', 'off']);
  await group.kill('master-3');
  await prints('master-2', ['cluster', 'nodes'], row('master-3', 'offline'));
  for (const command of ['replace', 'forget']) {
    expect((await cairn('master-1', ['cluster', command, 'master-2'])).stderr).toContain('is online: stop it');
  }
  expect(await cairn('master-1', ['cluster', 'replace', 'master-3'])).toMatchObject({ code: 0 });
  for (const list of ['nodes', 'members']) {
    await prints('master-2', ['cluster', list], /^(master-[12]\t.*\n){2}$/);
  }
  expect((await cairn('master-2', ['cluster', 'accept-loss'])).stdout).toBe('no data is permanently lost\n');
  expect(await cairn('master-1', ['cluster', 'forget', 'master-3'])).toMatchObject({ code: 3 });
  await group.kill('master-2');
  await group.start('master-2', ['--zone', 'rack-2']);
  await prints('master-1', ['cluster', 'nodes'], /^master-2\tonline\t.*\track-2$/m);
  await cairn('master-1', ['cluster', 'replicas', '2']);
  expect((await cairn('master-2', ['meta', 'get', 'cluster/settings'])).stdout).toContain('"replicas":2');
  expect(await cairn('master-1', ['cluster', 'replicas', '0'])).toMatchObject({ code: 2 });
});

it('recovers a single-member group after quorum loss', async () => {
  await cairn('master-1', ['meta', 'put', 'key', 'value']);
  for (const name of group.names) {
    await prints(name, ['meta', 'get', 'key', '--stale'], /^value$/);
  }
  const data = join(directory, 'master-3');
  expect((await runCairn(['cluster', 'recover', '--data', data, '--yes'])).stderr).not.toBe('');
  await group.stop();
  expect((await runCairn(['cluster', 'recover', '--data', data])).code).not.toBe(0);
  const recovered = await runCairn(['cluster', 'recover', '--data', data, '--yes']);
  expect(recovered.code, recovered.stderr).toBe(0);
  expect(recovered.stdout).toMatch(/removed members: (master-1, master-2|master-2, master-1)\n$/);
  await group.start('master-3');
  expect((await cairn('master-3', ['meta', 'get', 'key'])).stdout).toBe('value');
  expect((await cairn('master-3', ['cluster', 'members'])).stdout).toMatch(/^master-3\t\S+\tvoter\n$/);
  await cairn('master-3', ['meta', 'put', 'key', 'again']);
  expect((await cairn('master-3', ['meta', 'get', 'key'])).stdout).toBe('again');
  // No write waits for the replicas of the lost nodes.
  await prints('master-3', ['cluster', 'nodes'], /^master-3\t.*\n$/);
  await prints('master-3', ['put', 'package.json', 'README.md', 'LICENSE'], /^(blake3:.*\n){3}$/);
});
