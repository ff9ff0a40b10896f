// The nodes of a replicated cache without names forget what they have lost, and repair what they can.

import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { blobFileOf, flipByte } from '../support/disk/damage-blobs.js';
import { testDirectory } from '../support/servers/tiers.js';

it('a cluster limits the size of a blob, drops one that no replica has, and accepts the loss of a log', async () => {
  const directory = await testDirectory();
  const flags = ['--cache', '64MiB', '--max-blob-size', '1MiB', '--workers', '0'];
  const cluster = await RaftProcesses.start(directory, 3, { flags });
  onTestFinished(async () => void (await cluster.stop()));
  const status = async (name: string, key: string, init?: RequestInit) => {
    const response = await fetch(`${cluster.urlOf(name)}/cache/ccache/${key}`, init);
    return response.arrayBuffer().then(() => response.status);
  };
  const health = async (name: string) => (await fetch(`${cluster.urlOf(name)}/api/v1/health`)).text();
  const [first] = cluster.names as [string];
  expect(await status(first, 'large', { method: 'PUT', body: randomBytes(2 ** 20 + 1) })).toBe(413);

  const [lost, repaired] = [randomBytes(300_000), randomBytes(300_000)];
  for (const [key, body] of Object.entries({ lost, repaired })) await status(first, key, { method: 'PUT', body });
  const filesOf = (bytes: Buffer) => Promise.all(cluster.names.map((name) => blobFileOf(join(directory, name), bytes)));
  for (const bytes of [lost, repaired]) await expect.poll(() => filesOf(bytes)).not.toContain(undefined);
  for (const path of [...(await filesOf(lost)), (await filesOf(repaired))[0]]) await flipByte(path!, 9);
  expect([await status(first, 'lost'), await status(first, 'repaired')]).toEqual([404, 200]);
  await expect.poll(() => health(first)).not.toContain('damaged_blobs');
  await expect.poll(() => filesOf(repaired)).not.toContain(undefined);

  await cluster.kill(first, 'SIGTERM');
  await rm(join(directory, first, 'log'), { recursive: true });
  await cluster.start(first);
  expect(await health(first)).toContain('loss_accepted');
  await cluster.settled();
  expect(await health(first)).not.toContain('log_lost');
  expect(await status(first, 'repaired')).toBe(200);
});
