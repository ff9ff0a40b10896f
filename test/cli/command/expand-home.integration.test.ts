import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCairn } from '../../support/processes/cairn-process.js';
import { withDirectory } from '../../support/stores/local-store.js';

it('expands ~ in a flag, unless the path exists as it is written', () =>
  withDirectory(async (cwd) => {
    const home = join(cwd, 'home');
    await mkdir(home);
    const addUser = async (data: string) => {
      const args = ['user', 'add', 'ann', '--role', 'admin', `--data=${data}`];
      const options = { cwd, env: { HOME: home }, input: 'correct horse\n', ownProcess: true };
      expect(await runCairn(args, options)).toMatchObject({ code: 0 });
    };
    await addUser('~/new');
    expect([existsSync(join(home, 'new/CAIRN')), existsSync(join(cwd, '~'))]).toEqual([true, false]);
    await mkdir(join(cwd, '~/old'), { recursive: true });
    await addUser('~/old');
    expect([existsSync(join(cwd, '~/old/CAIRN')), existsSync(join(home, 'old'))]).toEqual([true, false]);
  }));
