// The modes of files that hold secrets, under a umask of 0.

import { chmod, mkdir, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { password } from '../../support/access/accounts.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { withDirectory } from '../../support/stores/local-store.js';

const openUmask = { ownProcess: true, entry: ['sh', '-c', 'umask 0; exec "$@"', 'sh'] } as const;

const pathsIn = async (directory: string) => [
  directory,
  ...(await readdir(directory, { recursive: true })).map((name) => join(directory, name)),
];

/** The paths to which group or others have access. */
async function openAmong(paths: readonly string[]): Promise<string[]> {
  const modes = await Promise.all(paths.map(async (path) => (await stat(path)).mode));
  return paths.filter((_, i) => (modes[i]! & 0o077) !== 0);
}

async function filesWithSecrets(directory: string): Promise<string[]> {
  const found: string[] = [];
  for (const path of await pathsIn(directory)) {
    const text = (await stat(path)).isFile() ? await readFile(path, 'latin1') : '';
    if (/auth\/key|\$scrypt\$/.test(text)) found.push(path);
  }
  expect(found).not.toEqual([]);
  return found;
}

it.each([
  { engine: 'level', secret: 'meta', flags: [] },
  { engine: 'raft', secret: 'raft', flags: ['--peer-listen', '127.0.0.1:0'] },
])('keeps the secrets of $engine and of its backup from other users', ({ engine, secret, flags }) =>
  withDirectory(async (directory) => {
    await chmod(directory, 0o755);
    const [data, backup] = [join(directory, 'data'), join(directory, 'backup')];
    const start = () => startCairnServer(['--data', data, '--workers', '0', '--meta', engine, ...flags], openUmask);
    const first = await start();
    try {
      const options = { ...openUmask, server: first.url, env: { CAIRN_PASSWORD: password } };
      await runCairn(['user', 'add', 'root', '--role', 'admin'], { server: first.url, input: password });
      await runCairn(['put', '-', '--user', 'root'], { ...options, input: 'large'.repeat(100_000) });
      await mkdir(backup, { mode: 0o755 });
      const backUp = () => runCairn(['backup', backup, '--user', 'root'], options);
      expect(await backUp()).toMatchObject({ code: 0, stderr: expect.not.stringContaining('chmod') });
      expect(await openAmong([backup, ...(await filesWithSecrets(backup))])).toEqual([]);
      await chmod(backup, 0o755);
      expect((await backUp()).stderr).toContain(`chmod -R go-rwx ${backup}`);
    } finally {
      await first.stop('SIGTERM');
    }
    expect(first.stderr()).not.toContain('chmod');
    expect(await openAmong([...(await pathsIn(join(data, secret))), ...(await filesWithSecrets(data))])).toEqual([]);
    // The file that `cairn path` prints, and its parent directories.
    const blobs = [data, ...(await pathsIn(join(data, 'large')))];
    expect(blobs.length).toBeGreaterThan(2);
    expect(await openAmong(blobs)).toEqual(blobs);

    await chmod(join(data, secret), 0o755);
    const second = await start();
    await second.stop('SIGTERM');
    expect(second.stderr()).toContain(`chmod -R go-rwx ${join(data, secret)}`);
  }),
);
