import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCairn } from '../support/processes/cairn-process.js';
import { serve } from '../support/servers/served.js';
import { withDirectory } from '../support/stores/local-store.js';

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

it('can be taken back after a drill, and neither change of owner prunes', () =>
  withDirectory(async (directory) => {
    const repository = join(directory, 'repository');
    const start = (name: string) => serve(undefined, { data: join(directory, name) });
    const [production, drill, other] = [await start('production'), await start('drill'), await start('other')];
    const backUp = ({ url }: typeof drill, ...flags: string[]) =>
      runCairn(['backup', repository, '--keep-last', '1', ...flags], { server: url });
    const numbers = async () => (await backUp(drill, '--list')).stdout.match(/^\d+/gm);
    const [takenOver, refused] = [
      { code: 0, stderr: expect.stringContaining('takes the repository over') },
      { code: 1, stderr: expect.stringContaining('back up once with --take-back') },
    ];
    try {
      await backUp(production);
      await runCairn(['restore', repository, '--with-accounts'], { server: drill.url });
      expect(await backUp(drill)).toMatchObject(takenOver);
      expect(await numbers()).toEqual(['2', '1']);
      expect(await backUp(drill)).toMatchObject({ code: 0, stderr: '' });
      expect(await backUp(production)).toMatchObject(refused);
      expect((await backUp(other, '--take-back')).stderr).toContain('choose another repository');
      expect(await backUp(production, '--take-back')).toMatchObject(takenOver);
      expect(await numbers()).toEqual(['4', '3']);
      expect(await backUp(drill)).toMatchObject(refused);
      expect(await backUp(production)).toMatchObject({ code: 0, stderr: '' });
      expect(await numbers()).toEqual(['5']);
    } finally {
      for (const { server } of [production, drill, other]) await server.close();
    }
  }));
