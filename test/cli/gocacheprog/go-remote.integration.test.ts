import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { limits } from '../../../src/base/limits.js';
import { systemRandom as random } from '../../../src/base/random.js';
import { GoDirectory } from '../../../src/cli/gocacheprog/go-directory.js';
import { GoRemote, type GoRemoteDeps } from '../../../src/cli/gocacheprog/go-remote.js';
import { lowerLimits } from '../../support/lower-limits.js';
import { freshDirectory, sha256 } from './go-command.js';

const [slow, quick] = ['a'.repeat(64), 'b'.repeat(64)];

async function start(stall: (response: ServerResponse) => void) {
  const value = Buffer.concat([sha256('output'), Buffer.alloc(8), Buffer.from('output')]);
  const server = createServer(({ url }, response) => (url!.endsWith(slow) ? stall(response) : response.end(value)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const warnings: string[] = [];
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  const remote = new GoRemote({
    connection: { urls, options: {} } as unknown as GoRemoteDeps['connection'],
    namespace: 'go',
    takesUploads: false,
    directory: new GoDirectory(freshDirectory(), { clock: systemClock, random }),
    clock: systemClock,
    random,
    warn: (message) => warnings.push(message),
  });
  onTestFinished(() => {
    remote.close();
    server.close().closeAllConnections();
  });
  return { remote, warnings };
}

const stalls = [
  { name: 'never responds', stall: () => {} },
  { name: 'stops in mid-response', stall: (response: ServerResponse) => void response.write('a') },
];

it.each(stalls)('takes a slow entry for one miss, if the server $name', async ({ stall }) => {
  const { remote, warnings } = await start(stall);
  const { goDownloadMillisecondsMax, goStallsCountMax } = limits;
  for (let round = 0; round < goStallsCountMax; round++) {
    lowerLimits({ goDownloadMillisecondsMax: 50 });
    const entries = await Promise.all(Array.from({ length: goStallsCountMax }, () => remote.download(slow)));
    expect(entries.filter(Boolean)).toEqual([]);
    lowerLimits({ goDownloadMillisecondsMax });
    expect(await remote.download(quick)).toMatchObject({ size: 6 });
  }
  expect(warnings).toEqual([]);
});

it.each(stalls)('gives up after several silences in a row, if the server $name', async ({ stall }) => {
  lowerLimits({ goDownloadSilenceMilliseconds: 100 });
  const { remote, warnings } = await start(stall);
  for (let count = 0; count < limits.goStallsCountMax; count++) {
    expect([[...warnings], await remote.download(slow)]).toEqual([[], undefined]);
  }
  expect([await remote.download(quick), warnings]).toEqual([
    undefined,
    [expect.stringContaining('continuing without')],
  ]);
});
