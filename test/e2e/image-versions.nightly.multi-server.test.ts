// Versions of an image that share their chunks, in clusters and beside the last release.

import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import {
  bytesReadBy,
  checkVersions,
  imageFlags,
  ioCounters,
  mostRead,
  readFactorMax,
  storedBytesOf,
  succeed,
  syncImage,
} from '../support/content/image-versions.js';
import { flipInLog } from '../support/disk/damage-blobs.js';
import { type RunOptions, startCairnServer } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

const flags = [...imageFlags, '--workers', '0'];

async function backUpImage(release: RunOptions = {}) {
  const directory = await testDirectory();
  const repository = join(directory, 'backup');
  const server = await startCairnServer(['--data', join(directory, 'data'), ...flags], {
    ...release,
    ownProcess: true,
  });
  onTestFinished(async () => void (await server.stop()));
  const image = await syncImage(server.url, directory, release);
  await succeed(['backup', repository], { ...release, server: server.url });
  return { directory, repository, image };
}

async function startGroup(directory: string, program?: string): Promise<RaftProcesses> {
  const group = await RaftProcesses.start(directory, 3, { flags, program });
  onTestFinished(() => group.stop());
  return group;
}

describeWith('a cluster', 'the I/O counters of Linux', ioCounters, () => {
  it('reads about the stored size in a restore, a backfill and the repair of records', async () => {
    const { directory, repository, image } = await backUpImage();
    const group = await startGroup(directory);
    const bytesMax = readFactorMax * image.storedBytes;
    const expectShared = async () => {
      await group.settled();
      for (const url of group.urls) await checkVersions(url, image);
      const { space } = JSON.parse(await succeed(['gc', '--json'], { server: group.urls[0] }));
      expect(space.savedBytes).toBe(0);
      expect(space.storedBytes).toBeLessThan(3.1 * image.storedBytes);
    };
    const restore = () => succeed(['restore', repository], { server: group.urls[0] });
    expect(await mostRead(group.pids, restore)).toBeLessThan(bytesMax);
    await expectShared();

    const replaced = group.names[2]!;
    const codeBytes = await group.kill(replaced).then(async () => {
      await group.start(replaced);
      return bytesReadBy(group.pids[2]!);
    });
    await group.kill(replaced);
    const replace = () => group.startEmpty(replaced).then(() => group.settled());
    expect(await mostRead(group.pids, replace)).toBeLessThan(bytesMax);
    expect(bytesReadBy(group.pids[2]!) - codeBytes).toBeLessThan(bytesMax);
    await expectShared();

    const server = group.urlOf(replaced);
    for (const { hash } of image.digests) await flipInLog(join(directory, replaced), hash);
    const repair = async () => {
      await succeed(['scrub', '--now'], { server }).catch(() => {});
      await expect.poll(() => succeed(['scrub'], { server })).toContain('nothing is damaged');
    };
    expect(await mostRead(group.pids, repair)).toBeLessThan(bytesMax);
    expect(group.log(replaced).match(/a blob is damaged/g)).toHaveLength(image.digests.length);
    await expectShared();
  });

  it('reads about the stored size in a drain', async () => {
    const { directory, repository, image } = await backUpImage();
    const group = await startGroup(directory);
    const [server, drained] = [group.urls[0]!, group.names[2]!];
    await succeed(['restore', repository], { server });
    await group.join('master-4');
    await group.settled();
    const drain = () => succeed(['cluster', 'drain', drained, 'on', '--wait'], { server });
    expect(await mostRead(group.pids, drain)).toBeLessThan(readFactorMax * image.storedBytes);
    await group.kill(drained);
    for (const url of group.urls) await checkVersions(url, image);
  });
});

describeWith('beside the last release', 'the whole git history', findRelease('0.11.0'), (release) => {
  it('restores its backup into a directory, and into a cluster that is being upgraded', async () => {
    const program = await compileRelease(release);
    const { directory, repository, image } = await backUpImage({ program, ownProcess: true });
    await succeed(['backup', repository, '--check']);
    await succeed(['restore', repository, '--data', join(directory, 'restored')]);
    const restored = await startCairnServer(['--data', join(directory, 'restored')]);
    onTestFinished(async () => void (await restored.stop()));
    await checkVersions(restored.url, image);

    const group = await startGroup(directory, program);
    const upgraded = group.names[0]!;
    await group.kill(upgraded, 'SIGTERM');
    group.program = undefined;
    await group.start(upgraded);
    await group.settled();
    await succeed(['restore', repository], { server: group.urlOf(upgraded) });
    await group.settled();
    for (const url of group.urls) await checkVersions(url, image);
    expect(await storedBytesOf(group.urls[0]!)).toBeLessThan(3.1 * image.storedBytes);
  });

  it('restores a backup into its server', async () => {
    const { directory, repository, image } = await backUpImage();
    const options = { program: await compileRelease(release), ownProcess: true };
    const older = await startCairnServer(['--data', join(directory, 'older'), ...flags], options);
    onTestFinished(async () => void (await older.stop()));
    await succeed(['restore', repository], { server: older.url });
    await checkVersions(older.url, image);
  });
});
