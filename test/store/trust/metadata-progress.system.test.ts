// An older copy of `meta/` is restored under a server with newer blobs.

import { randomBytes } from 'node:crypto';
import { cp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { withDirectory } from '../../support/stores/local-store.js';

it('deletes nothing based on a copy that was made just before the last write and a kill', () =>
  withDirectory(async (work) => {
    const [data, meta, older, newer] = [
      join(work, 'data'),
      join(work, 'data/meta'),
      join(work, 'older'),
      join(work, 'newer'),
    ];
    const report = randomBytes(100_000);
    let server = await startCairnServer(['--data', data], { ownProcess: true });
    const run = (...args: string[]) => runCairn(args, { server: server.url });
    const withFiles = <T>(use: (files: FileClient) => Promise<T>) => {
      const files = new FileClient({ addresses: [server.url] });
      return use(files).finally(() => files.close());
    };
    await cp(meta, older, { recursive: true });
    const { file_id: id } = await withFiles((files) => files.upload('report', report));
    await server.stop('SIGKILL');
    await rename(meta, newer);
    await cp(older, meta, { recursive: true });
    expect((await runCairn(['fsck', '--data', data])).stdout).toContain('the metadata was rolled back');

    server = await startCairnServer(['--data', data, '--gateway', 'http', '--max-size', '2MiB', '--keep', '1s']);
    expect((await run('gc')).stderr).toContain('--trust-metadata');
    expect(await run('status')).toMatchObject({
      code: exitCodes.unwell,
      stdout: expect.stringContaining('rolled back'),
    });
    // Such a backup must not displace those that have the newer names.
    const backUp = () => run('backup', join(work, 'place'), '--keep-last', '1');
    for (const { stderr } of [await backUp(), await backUp()]) expect(stderr).toContain('no backup is pruned');
    expect((await run('backup', join(work, 'place'), '--list')).stdout.match(/^\d+/gm)).toEqual(['2', '1']);
    const [chunk] = (await run('ls')).stdout.split(/\s/);
    expect((await run('rm', chunk!)).stderr).toContain('--trust-metadata');
    // The cache fills up instead of evicting, and reports why.
    const put = async () => (await fetch(`${server.url}/blobs`, { method: 'POST', body: randomBytes(200_000) })).text();
    await expect.poll(put).toContain('--trust-metadata');
    await server.stop();

    await rm(meta, { recursive: true });
    await rename(newer, meta);
    server = await startCairnServer(['--data', data]);
    expect((await run('gc', '--trust-metadata')).code).toBe(exitCodes.ok);
    expect(Buffer.from(await withFiles((files) => files.download(id)))).toEqual(report);
    await server.stop();
    server = await startCairnServer(['--data', data]);
    expect((await run('gc')).code).toBe(exitCodes.ok);
    await server.stop();
  }));
