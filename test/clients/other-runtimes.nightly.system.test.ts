// The library on Bun and Deno.

import { copyFile, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { npmTools, run } from './toolchains.js';

describeWith(
  'the library',
  'Linux on x64',
  (process.platform === 'linux' && process.arch === 'x64') || undefined,
  () => {
    it.each([
      ['Bun', '@oven/bun-linux-x64-baseline/bin/bun', ['--no-install'], 'server'],
      ['Deno', '@deno/linux-x64-glibc/deno', ['run', '--allow-all'], 'unimplemented'],
    ])('works on %s', async (_, program, flags, embedded) => {
      const cwd = await testDirectory();
      const server = await startCairnServer(['--data', join(cwd, 'data')]);
      onTestFinished(async () => void (await server.stop()));
      await mkdir(join(cwd, 'node_modules'));
      await symlink(projectRoot, join(cwd, 'node_modules/cairn'));
      await writeFile(join(cwd, 'package.json'), '{"type": "module"}');
      await copyFile(join(projectRoot, 'test/clients/other-runtime.js'), join(cwd, 'main.js'));
      const quiet = { DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1', AWS_EC2_METADATA_DISABLED: 'true' };
      const env = { CAIRN_SERVER: server.url, HOME: cwd, ...quiet };
      const { stdout } = await run(join(await npmTools(), program), [...flags, 'main.js'], [0], { cwd, env });
      expect(stdout.trim().split('\n')).toEqual(['blobs', 'files', 'compression', 'links', 'directories', embedded]);
    });
  },
);
