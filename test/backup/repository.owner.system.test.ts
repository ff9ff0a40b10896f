import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCairn } from '../support/cairn-process.js';
import { withDirectory } from '../support/local-store.js';
import { serve } from '../support/served.js';

it('takes the backups of a server that was restored from it, but of no other server', () =>
  withDirectory(async (directory) => {
    const repository = join(directory, 'repository');
    const backUp = async (name: string) => {
      const { server, url } = await serve(undefined, { data: join(directory, name) });
      return runCairn(['backup', repository], { server: url }).finally(() => server.close());
    };
    expect(await backUp('first')).toMatchObject({ code: 0 });
    expect(await runCairn(['restore', repository, '--data', join(directory, 'restored')])).toMatchObject({ code: 0 });
    expect(await backUp('restored')).toMatchObject({ code: 0 });
    expect((await backUp('other')).stderr).toContain('choose another repository');
  }));
