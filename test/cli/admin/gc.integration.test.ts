// cairn gc and cairn why.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const work = suiteDirectory('gc');
const data = join(work, 'data');
const film = join(work, 'film');
let server: CairnServerProcess;

const run = (args: string[], input = '') => runCairn(args, { server: server.url, input });
const stored = async () => (await run(['ls', '--json'])).stdout.split('\n').length - 1;

beforeAll(async () => {
  writeFileSync(film, seededRandom(1).bytes(3 << 20));
  server = await startCairnServer(['--data', data]);
});
afterAll(() => server.stop());

it('deletes unreferenced blobs and reports their size', async () => {
  const alone = (await run(['put', '-'], 'alone')).stdout.split(' ')[0]!;
  await run(['file', 'put', film]);
  const [chunk] = (await run(['ls'])).stdout.split('\n').filter((line) => !line.startsWith(alone));
  const digest = chunk!.split(/\s/)[0]!;
  expect((await run(['why', alone, digest])).stdout).toBe(
    `${alone} is a standalone blob and stays until it is deleted\n${digest} is referenced by version 1 of the file "film"\n`,
  );
  expect((await run(['gc'])).stdout).toBe('deleted 0 blobs, 0 B\n');
  await run(['file', 'rm', 'film']);
  await expect.poll(stored).toBe(1);
  expect((await run(['why', digest])).code).toBe(exitCodes.notFound);
});

it('requires --trust-metadata after the metadata was replaced', async () => {
  await run(['file', 'put', film]);
  await server.stop();
  rmSync(join(data, 'meta'), { recursive: true });
  server = await startCairnServer(['--data', data]);
  const refused = await run(['gc']);
  expect(refused).toMatchObject({ code: exitCodes.failed, stdout: '' });
  expect(refused.stderr).toContain('--trust-metadata');
  expect(await stored()).toBeGreaterThan(2);
  const { code, stdout } = await run(['gc', '--trust-metadata', '--json']);
  expect(code).toBe(exitCodes.ok);
  expect(JSON.parse(stdout).space).toHaveProperty('freedBytes');
  expect(JSON.parse(stdout).bytes).toBeGreaterThan(3 << 20);
  expect(await stored()).toBe(1);
});
