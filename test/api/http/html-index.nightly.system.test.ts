// Real rclone, wget and fsspec read trees, links and folders through their HTML index, and real b3sum checks the result.

import { execFile, execFileSync } from 'node:child_process';
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { installed, pythonCommand, pythonProgram, run } from '../../clients/toolchains.js';
import { snapshot } from '../../support/disk/file-tree.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { findProgram } from '../../support/runner/find-program.js';
import { describeWith } from '../../support/runner/shared.js';
import { FileServer } from '../../support/servers/file-server.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('the HTML index', 'rclone and b3sum', findProgram('b3sum') && findProgram('rclone'), (rclone) => {
  it('lets rclone copy a tree, a signed link and a folder, whose hashes b3sum confirms', () =>
    withDirectory(async (directory) => {
      const server = await FileServer.start();
      onTestFinished(() => server.close());
      const cairn = async (...args: string[]) => (await runCairn(args, { server: server.url })).stdout;
      const source = join(directory, 'site');
      const paths = ['index.html', 'a b/c:d#e%20&.txt', 'a b/文/<f>', 'large'];
      for (const path of paths) {
        await mkdir(dirname(join(source, path)), { recursive: true });
        await writeFile(join(source, path), path === 'large' ? seededRandom(1).bytes(2_200_000) : path);
      }
      await symlink('..', join(source, 'a b/up'));
      await cairn('sync', source, '--name', 'site');
      await cairn('file', 'put', '-r', source);
      await rm(join(source, 'a b/up'));
      const link = (await cairn('link', 'site')).trim();
      for (const [index, url] of [`${server.url}/trees/@site/`, link, `${server.url}/files/site/`].entries()) {
        const copy = join(directory, `copy-${index}`);
        await promisify(execFile)(rclone, ['copy', '--http-url', url, ':http:', copy], {
          env: { HOME: directory, PATH: process.env.PATH },
        });
        expect(await snapshot(copy), url).toEqual(await snapshot(source));
      }
      const names = paths.map((path) => `site/${path}`);
      expect(await cairn('file', 'hash', ...names)).toBe(
        execFileSync('b3sum', names, { cwd: directory, encoding: 'utf8' }),
      );
    }));
});

const dataPaths = ['a.csv', 'year=2026/deep/c.csv', 'year=2026/part-1.csv'];

/** Returns the URLs of one directory as a tree, a link and a folder. Each file contains its path. */
async function publishData(): Promise<string[]> {
  const server = await FileServer.start();
  onTestFinished(() => server.close());
  const cairn = async (...args: string[]) => (await runCairn(args, { server: server.url })).stdout;
  const source = join(await testDirectory(), 'data');
  for (const path of dataPaths) {
    await mkdir(dirname(join(source, path)), { recursive: true });
    await writeFile(join(source, path), path);
  }
  await cairn('sync', source, '--name', 'data');
  await cairn('file', 'put', '-r', source);
  return [`${server.url}/trees/@data/`, (await cairn('link', 'data')).trim(), `${server.url}/files/data/`];
}

describeWith('the HTML index', 'wget', findProgram('wget'), (wget) => {
  it('lets wget mirror a tree, a signed link and a folder', async () => {
    for (const url of await publishData()) {
      const cwd = await testDirectory();
      await run(wget, ['-r', '-np', '-nH', '--cut-dirs=2', url], [0], { cwd, env: { PATH: process.env.PATH } });
      expect(await Promise.all(dataPaths.map((path) => readFile(join(cwd, path), 'utf8'))), url).toEqual(dataPaths);
    }
  });
});

describeWith('the HTML index', pythonCommand, installed(pythonCommand), () => {
  it('lets fsspec find the files of a tree, a signed link and a folder', async () => {
    const program = `
import sys, fsspec
fs = fsspec.filesystem("http")
for url in sorted(fs.glob(sys.argv[1] + "**/*.csv")): print(fs.cat_file(url).decode())`;
    for (const url of await publishData()) {
      const { stdout } = await run(await pythonProgram(), ['-c', program, url]);
      expect(stdout.split('\n').slice(0, -1), url).toEqual(dataPaths);
    }
  });
});
