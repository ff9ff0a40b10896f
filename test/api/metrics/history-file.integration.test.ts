import { readdir } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { historyFile } from '../../../src/api/metrics/history-file.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { testDirectory } from '../../support/servers/tiers.js';

it('leaves the last free space of a disk alone', async () => {
  const directory = await testDirectory();
  const space = async () => ({ totalBytes: 2 ** 30, freeBytes: 2 ** 20 });
  await historyFile({ ...nodeFileSystem, space }, directory).save([]);
  expect(await readdir(directory)).toEqual([]);
});
