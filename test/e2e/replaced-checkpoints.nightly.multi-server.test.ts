// Thirty rounds of replaced checkpoints and edited images, with a keep rule and concurrent readers, on disks that are
// 85 % full. No request may fail, and no operator steps in.

import { createHash, randomBytes, randomFillSync } from 'node:crypto';
import { statfs, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { makeSmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const [diskBytes, checkpointBytes, imageBytes] = [640 * mib, 16 * mib, 32 * mib];
const sha1 = (bytes: Uint8Array) => createHash('sha1').update(bytes).digest('hex');

async function start(directory: string, count: number): Promise<{ urls: string[]; stop(): Promise<unknown> }> {
  if (count > 1) return RaftProcesses.start(directory, count);
  const server = await startCairnServer(['--data', join(directory, 'master-1'), '--workers', '1'], {
    ownProcess: true,
  });
  return { urls: [server.url], stop: server.stop };
}

describeWith('disks that are 85 % full', 'root on Linux', smallDisks, () => {
  it.each([1, 3])('look after themselves on %i servers', async (count) => {
    const cwd = await testDirectory();
    const disks = await Promise.all(Array.from({ length: count }, () => makeSmallDisk(`${diskBytes}`)));
    for (const [at, disk] of disks.entries()) await symlink(disk.directory, join(cwd, `master-${at + 1}`));
    const servers = await start(cwd, count);
    onTestFinished(async () => {
      await servers.stop();
      for (const disk of disks) await disk.remove();
    });
    const random = seededRandom(count);
    const cairn = async (...args: string[]) => {
      const { code, stderr } = await runCairn(args, {
        server: random.pick(servers.urls),
        cwd,
        env: { XDG_CACHE_HOME: cwd },
      });
      expect(code, stderr).toBe(0);
    };
    const written = new Set<string>();
    const put = async (name: string, content: Buffer) => {
      written.add(sha1(content));
      await writeFile(join(cwd, name), content);
      await cairn('file', 'put', name, '--name', `work/${name}`);
    };
    const image = randomBytes(imageBytes);
    const round = () => {
      for (let edits = 0; edits < 6; edits++) randomFillSync(image, random.below(imageBytes - 4 * kib), 4 * kib);
      return Promise.all([put('checkpoint', randomBytes(checkpointBytes)), put('image', image)]);
    };

    await cairn('namespace', 'set', 'work', '--keep-last', '2', '--yes');
    for (let rounds = 0; rounds < 2; rounds++) await round();
    const { bfree, bsize } = await statfs(disks[0]!.directory);
    await put('archive', randomBytes(Math.ceil(bfree * bsize - 0.15 * diskBytes)));

    let isOver = false;
    const read = async (name: string) => {
      for (; !isOver; await sleep(500)) {
        const url = random.pick(servers.urls);
        const response = await fetch(`${url}/files/work/${name}`);
        expect([response.status, written.has(sha1(new Uint8Array(await response.arrayBuffer())))]).toEqual([200, true]);
        expect(await (await fetch(`${url}/healthz`)).json()).toEqual({ status: 'serving' });
      }
    };
    const write = async () => {
      try {
        for (let rounds = 0; rounds < 30; rounds++) await round();
      } finally {
        isOver = true;
      }
    };
    await Promise.all([write(), read('checkpoint'), read('image')]);
    await cairn('scrub', '--now');
  });
});
