import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/processes/cairn-process.js';

it.each([
  ['--max_size=5', "'--max_size': use --cache with a unit"],
  ['--max_blob_size=5', "'--max_blob_size': use --max-blob-size"],
  ['--dir', "'--dir': use --data"],
  ['--datta', 'Did you mean --data?'],
])('names the flag to use for %s', async (flag, advice) => {
  expect(await runCairn(['serve', flag])).toMatchObject({
    code: exitCodes.usage,
    stderr: expect.stringContaining(advice),
  });
});
