// cairn scrub on a healthy, a damaged and a repaired store.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { flipInLog } from '../../support/disk/damage-blobs.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const work = suiteDirectory('scrub');
const data = join(work, 'data');
const film = join(work, 'film');
let server: CairnServerProcess;

const run = (args: string[]) => runCairn(args, { server: server.url });

beforeAll(async () => {
  writeFileSync(film, seededRandom(1).bytes(200_000));
  server = await startCairnServer(['--data', data]);
});
afterAll(() => server.stop());

it('reports damage and what it affects, until it is repaired', async () => {
  const { stdout: put } = await run(['file', 'put', film]);
  const digest = (await run(['ls'])).stdout
    .split('\n')
    .find((line) => line.includes(' 200000'))!
    .split(' ')[0]!;
  expect(put).toContain('film');
  expect((await run(['scrub'])).stdout).toBe('0 % of the store has been checked so far\nnothing is damaged\n');
  expect((await run(['stat', '--checked', digest])).stdout).toBe(`${digest} 200000 -\n`);
  const clean = await run(['scrub', '--now']);
  expect(clean).toMatchObject({ code: exitCodes.ok, stderr: '' });
  expect(clean.stdout).toMatch(/^all blobs have been checked since 20\S+Z\nnothing is damaged\n$/);
  expect((await run(['stat', '--checked', digest])).stdout).toMatch(/ 200000 20\S+Z\n$/);

  await flipInLog(data, readFileSync(film).subarray(70_000));
  const found = await run(['scrub', '--now']);
  expect(found.code).toBe(exitCodes.unwell);
  expect(found.stdout).toContain(
    `${digest} damaged at bytes 65536-131071 of 200000; referenced by version 1 of the file "film"\n`,
  );
  expect(found.stdout).toContain('\n1 blob is damaged on this server\n');
  expect(server.stderr()).toContain('block 1 of the 4 read has a wrong checksum');
  const json = JSON.parse((await run(['scrub', '--json'])).stdout);
  expect(json.damaged).toEqual([
    { digest, size: 200_000, ranges: ['65536:65536'], neededBy: 'version 1 of the file "film"' },
  ]);
  const status = await run(['status', '--json']);
  expect(status.code).toBe(exitCodes.unwell);
  expect(JSON.parse(status.stdout).problems).toEqual([expect.objectContaining({ code: 'damaged_blobs' })]);

  await run(['put', film]);
  expect(await run(['scrub'])).toMatchObject({
    code: exitCodes.ok,
    stdout: expect.stringMatching(/\nnothing is damaged\n$/),
  });
});
