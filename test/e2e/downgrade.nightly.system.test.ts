// A directory goes back to the last release and forward again. Each program must find all data, collect, and be healthy.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blobOf, type Upload, unreadable, upload, uploadsOf } from '../fault/uploads.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { freePorts } from '../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

describeWith('a directory of this version', 'the whole git history', findRelease('0.11.0'), (release) => {
  it.each([
    { kind: 'store', signal: 'SIGTERM' },
    { kind: 'store', signal: 'SIGKILL' },
    { kind: 'cache', signal: 'SIGTERM' },
    { kind: 'node', signal: 'SIGTERM' },
  ] as const)('goes back to the last release and forward again: $kind, $signal', async ({ kind, signal }) => {
    const [random, released, [port]] = [seededRandom(1), await compileRelease(release), await freePorts(1)];
    const flags = {
      store: [],
      cache: ['--max-size', '1GiB'],
      node: ['--meta', 'raft', '--peer-listen', `127.0.0.1:${port}`],
    }[kind];
    const args = ['--data', join(await testDirectory(), 'data'), '--gateway', 'http', ...flags];
    const stored: Upload[] = [];
    for (const [step, program] of [undefined, released, undefined].entries()) {
      const { url, stop } = await startCairnServer(args, { program, ownProcess: true });
      try {
        const uploads = [...uploadsOf(random, `step-${step}`), blobOf(compressibleBytes(random, 2_200_000))];
        await expect.poll(async () => (await upload(url, uploads)).length).toBe(uploads.length);
        stored.push(...uploads);
        expect(await runCairn(['gc'], { server: url })).toMatchObject({ code: 0 });
        expect(await unreadable(url, stored)).toEqual([]);
        await expect.poll(() => runCairn(['status'], { server: url })).toMatchObject({ code: 0 });
      } finally {
        await stop(signal);
      }
    }
  });

  it('keeps a deleted file through the last release, which neither shows nor collects it', async () => {
    const [data, released] = [join(await testDirectory(), 'data'), await compileRelease(release)];
    const during = async (program: string | undefined, work: (server: string) => Promise<void>) => {
      const { url, stop } = await startCairnServer(['--data', data], { program, ownProcess: true });
      await work(url).finally(() => stop('SIGTERM'));
    };
    await during(undefined, async (server) => {
      for (const body of ['first', 'second']) await fetch(`${server}/files/a`, { method: 'PUT', body });
      await fetch(`${server}/files/a`, { method: 'DELETE' });
    });
    await during(released, async (server) => {
      for (const command of ['gc', 'status']) expect(await runCairn([command], { server })).toMatchObject({ code: 0 });
      expect((await fetch(`${server}/files/a`)).status).toBe(404);
      expect(await runCairn(['file', 'ls'], { server })).toMatchObject({ code: 0, stdout: '' });
    });
    await during(undefined, async (server) => {
      expect(await runCairn(['file', 'restore', 'a'], { server })).toMatchObject({ code: 0, stdout: '2\n' });
      expect(await (await fetch(`${server}/files/a?version=1`)).text()).toBe('first');
    });
  });

  it('goes back to the last release with its permanent mark and the place of its backups', async () => {
    const [directory, program] = [await testDirectory(), await compileRelease(release)];
    const data = join(directory, 'data');
    for (const options of [{}, { program, ownProcess: true }]) {
      const { url: server, stop } = await startCairnServer(['--data', data], options);
      try {
        for (const args of [['put', '-'], ['backup', join(directory, 'backup')], ['status']])
          expect(await runCairn(args, { ...options, server, input: 'kept' })).toMatchObject({ code: 0 });
      } finally {
        await stop('SIGTERM');
      }
      expect(await runCairn(['fsck', '--data', data], options)).toMatchObject({ code: 0 });
    }
    await expect(startCairnServer(['--data', data, '--cache', '1GiB'])).rejects.toThrow('--evict-existing');
  });
});
