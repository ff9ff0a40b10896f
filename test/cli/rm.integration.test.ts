import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const work = suiteDirectory('rm');
let server: CairnServerProcess;

const run = (args: string[], input = '') => runCairn(args, { server: server.url, input });
const put = async (text: string) => (await run(['put', '-'], text)).stdout.split(' ')[0]!;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

it('prints the blobs with --dry-run, without deleting them', async () => {
  const folder = join(work, 'folder');
  mkdirSync(folder);
  writeFileSync(join(folder, 'a'), 'needed');
  await run(['sync', folder, '--name', 'folder']);
  const [needed, loose, absent] = [await put('needed'), await put('loose'), `blake3:${'0'.repeat(64)}`];
  const before = (await run(['ls'])).stdout;
  const digests = [needed, loose, absent];

  const preview = await run(['rm', '--dry-run', ...digests]);
  expect(preview).toMatchObject({ code: exitCodes.failed, stdout: `${loose}\n` });
  expect(preview.stderr).toContain('"folder@1"');
  const forced = await run(['rm', '--dry-run', '--force', ...digests]);
  expect(forced).toMatchObject({ code: exitCodes.ok, stdout: `${needed}\n${loose}\n`, stderr: '' });
  expect((await run(['ls'])).stdout).toBe(before);

  const { code, stdout, stderr } = await run(['rm', ...digests]);
  expect({ code, stdout, stderr }).toEqual({
    code: preview.code,
    stdout: '',
    stderr: `${preview.stderr}nothing was deleted\n`,
  });
  expect(await run(['rm', preview.stdout.trim()])).toMatchObject({ code: exitCodes.ok, stdout: preview.stdout });
  expect((await run(['stat', loose])).code).toBe(exitCodes.notFound);
});
