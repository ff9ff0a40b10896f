import { expect, it } from 'vitest';
import type { OpenFile } from '../../../../src/lib/log/file-system.js';
import { TemporaryFiles } from '../../../../src/store/cas/files/temporary-files.js';
import { FaultFileSystem } from '../../../support/disk/fault-file-system.js';
import { seededRandom } from '../../../support/simulation/random.js';

it('removes a file whose close fails, and reports the error', async () => {
  const fs = new FaultFileSystem();
  const files = new TemporaryFiles(fs, seededRandom(1), '/data');
  await files.empty();
  const made = await files.create();
  expect(fs.paths()).toEqual([made.path]);
  const failing: OpenFile = {
    ...made,
    path: made.path,
    close: () => Promise.reject(new Error('close')),
  };
  await expect(files.remove(failing)).rejects.toThrow('close');
  expect(fs.paths()).toEqual([]);
});
