// A cluster grows from one node to five, and shrinks to one, by the steps of docs/operating/cluster.md.

import { expect, it, onTestFinished } from 'vitest';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('cluster-resize');
const patiently = { interval: 500, timeout: 120_000 };

it('keeps its files and accepts writes at every size', { timeout: 900_000 }, async () => {
  const group = await RaftProcesses.start(directory, 1);
  onTestFinished(() => group.stop());
  const server = group.urls[0]!;
  const cluster = (...args: string[]) => runCairn(['cluster', ...args], { server });
  const names: string[] = [];
  const write = async (name: string) => {
    const put = async () => (await fetch(`${server}/files/${name}`, { method: 'PUT', body: name })).ok;
    await expect.poll(put, patiently).toBe(true);
    names.push(name);
  };
  const others = [2, 3, 4, 5].map((number) => `master-${number}`);

  await write('alone');
  for (const name of others) {
    await group.join(name);
    await group.settled();
    await write(`with-${name}`);
  }
  for (const [remaining, name] of [...others.entries()].reverse().map(([at, each]) => [at + 1, each] as const)) {
    if (remaining < 3) expect(await cluster('replicas', `${remaining}`)).toMatchObject({ code: 0 });
    if (remaining === 1) {
      await expect
        .poll(async () => (await runCairn(['status'], { server })).stdout, patiently)
        .toContain('all is well');
      expect(await cluster('leave', name)).toMatchObject({ stderr: expect.stringContaining('has the only replica') });
    }
    const verdict = remaining > 1 ? 'and can be stopped' : `first run \`cairn cluster leave ${name}\``;
    expect(await cluster('drain', name, 'on', '--wait')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(verdict),
    });
    if (remaining === 1) {
      // The harder case: the leader leaves.
      if ((await group.leader()) !== name) await cluster('transfer', name);
      await expect.poll(() => group.leader(), patiently).toBe(name);
      expect((await runCairn(['status'], { server })).stdout).toContain(verdict);
      expect((await cluster('ok-to-stop', name)).stdout).toContain(verdict);
      expect(await cluster('leave', name)).toMatchObject({ code: 0 });
    }
    expect(await cluster('ok-to-stop', name)).toMatchObject({ code: 0 });
    await group.kill(name, 'SIGTERM');
    await write(`without-${name}`);
    await expect.poll(() => cluster('replace', name), patiently).toMatchObject({ code: 0 });
    await group.settled();
  }
  await expect.poll(async () => (await runCairn(['status'], { server })).stdout, patiently).toContain('all is well');
  for (const name of names) expect(await (await fetch(`${server}/files/${name}`)).text()).toBe(name);
});
