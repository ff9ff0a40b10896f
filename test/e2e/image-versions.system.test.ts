// The jobs that walk a store read about its stored size, however many versions share its chunks.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import {
  checkVersions,
  type Image,
  imageChunking,
  imageFlags,
  ioCounters,
  mostRead,
  readByCommand,
  readFactorMax,
  storedBytesOf,
  succeed,
  syncImage,
} from '../support/content/image-versions.js';
import { flipWherever } from '../support/disk/damage-blobs.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { startTestServer } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('image-versions');
const [data, repository] = [join(directory, 'data'), join(directory, 'backup')];

const start = (data: string) =>
  startCairnServer(['--data', data, '--workers', '0', ...imageFlags], { ownProcess: true });

describeWith('versions of an image', 'the I/O counters of Linux', ioCounters, () => {
  let server: CairnServerProcess;
  let image: Image;
  /** What a command reads to start, and what the server and the command read in the first backup. */
  let codeBytes = 0;
  const backupBytes: [number, number] = [0, 0];

  const run = (...args: string[]) => succeed(args, { server: server.url, cwd: directory });
  const readByServer = (job: () => Promise<unknown>) => mostRead([server.child.pid!], job);
  const expectCheap = (bytes: number) => expect(bytes / image.storedBytes).toBeLessThan(readFactorMax);
  const wholeBytes = () => image.digests.length * image.bytes.length;

  /** The most that the command, the first server or one of these processes reads. */
  async function readByAll(args: readonly string[], url = server.url, ...pids: number[]): Promise<number> {
    let own = 0;
    const others = await mostRead([server.child.pid!, ...pids], async () => {
      own = (await readByCommand(args, url)) - codeBytes;
    });
    return Math.max(own, others);
  }

  beforeAll(async () => {
    server = await start(data);
    image = await syncImage(server.url, directory);
    backupBytes[0] = await readByServer(async () => {
      backupBytes[1] = await readByCommand(['backup', repository], server.url);
    });
    codeBytes = await readByCommand(['backup', repository, '--list']);
  });
  afterAll(() => server.stop());

  it('take a fraction of their size', () => expect(image.storedBytes).toBeLessThan(wholeBytes() / 7));

  it('cost a scrub their chunks, or with --whole their size', async () => {
    expectCheap(await readByServer(() => run('scrub', '--now')));
    expect(await readByServer(() => run('scrub', '--now', '--whole'))).toBeGreaterThan(wholeBytes());
  });

  it('cost a backup and its check their chunks, or with --whole their size', async () => {
    expectCheap(Math.max(backupBytes[0], backupBytes[1] - codeBytes));
    expectCheap(await readByAll(['backup', repository, '--check']));
    expect(await readByAll(['backup', repository, '--check', '--whole'])).toBeGreaterThan(wholeBytes());
  });

  it.each([['scrub'], ['backup', repository]])('refuse --whole alone in %s', async (...args) => {
    expect((await runCairn([...args, '--whole'], { server: server.url })).stderr).toContain('--whole requires');
  });

  it('cost a restore into a directory their chunks', async () => {
    expectCheap(await readByAll(['restore', repository, '--data', join(directory, 'restored')]));
    const restored = await start(join(directory, 'restored'));
    onTestFinished(async () => void (await restored.stop()));
    await checkVersions(restored.url, image);
  });

  it('cost a restore into a server on a bucket their chunks', async () => {
    const bucket = { url: 's3://test', cacheBytesMax: 2 ** 26, objects: new MemoryObjectStore() };
    const { url } = await startTestServer({ bucket, durability: 'disk', chunking: imageChunking });
    const read = await mostRead([process.pid], () => succeed(['restore', repository], { server: url }));
    expectCheap(read);
    expect(await storedBytesOf(url)).toBeLessThan(1.05 * image.storedBytes);
    await checkVersions(url, image);
  });

  it('cost a move their chunks', async () => {
    const [source, target] = await Promise.all([start(join(directory, 'restored')), start(join(directory, 'moved'))]);
    onTestFinished(async () => void (await Promise.all([source.stop(), target.stop()])));
    expectCheap(await readByAll(['move', target.url], source.url, source.child.pid!, target.child.pid!));
    await checkVersions(target.url, image);
  });

  it('are all reported if a chunk is damaged, and cost their repair no more', async () => {
    const at = image.bytes.length - 500_000;
    await flipWherever(data, image.bytes.subarray(at, at + 64));
    let found: { digest: string; ranges: string[] }[] = [];
    const scrub = async () => {
      const { code, stdout } = await runCairn(['scrub', '--now', '--json'], { server: server.url });
      found = JSON.parse(stdout).damaged;
      expect(code).toBe(exitCodes.unwell);
    };
    expectCheap(await readByServer(scrub));
    const versions = image.digests.map(({ hash }) => formatHash(hash));
    const hasDamage = (range: string) => {
      const [start, length] = range.split(':').map(Number) as [number, number];
      return start <= at && at < start + length && length <= 65_536;
    };
    const located = found.filter(({ ranges }) => ranges.length === 1 && hasDamage(ranges[0]!));
    expect(located.map(({ digest }) => digest).sort()).toEqual(versions.sort());
    const chunk = found.find(({ digest }) => !versions.includes(digest))!.digest;
    expectCheap(await readByAll(['restore', repository, chunk]));
    expect(await run('scrub')).toContain('nothing is damaged');
    await checkVersions(server.url, image);
  });

  it('count in `du` with what their deletion frees', async () => {
    await writeFile(join(directory, 'vm/disk.img'), Buffer.concat([seededRandom(2).bytes(300_000), image.bytes]));
    await run('sync', 'vm', '--name', 'clone', '--like', 'vm');
    for (const name of ['vm', 'clone']) {
      await run('gc');
      const lines = (await run('du', '--json')).trim().split('\n');
      const { aloneBytes } = lines.map((line) => JSON.parse(line)).find((line) => line.name === name);
      const before = await storedBytesOf(server.url);
      await run('trees', 'rm', name, '--yes');
      const error = async () => {
        await run('gc');
        return Math.abs(before - (await storedBytesOf(server.url)) - aloneBytes);
      };
      await expect.poll(error).toBeLessThan(aloneBytes / 10);
    }
  });

  it('are all reported by a check and a restore if a chunk of the backup is damaged', async () => {
    await flipWherever(repository, image.bytes.subarray(-500_000, -499_900));
    const { stdout } = await runCairn(['backup', repository, '--check', '--json']);
    expect(JSON.parse(stdout)).toMatchObject({ damaged: image.digests.length + 1, whole: false });
    const { code, stderr } = await runCairn(['restore', repository, '--data', join(directory, 'partial')]);
    expect([code, stderr.match(/only partly restored/g)?.length]).toEqual([exitCodes.corrupt, image.digests.length]);
  });
});
