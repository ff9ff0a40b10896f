import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { replaceFile } from '../../../src/lib/log/replace-file.js';
import { readSmallFile } from '../../../src/lib/log/small-file.js';
import { crashPoints } from '../../support/disk/crash-points.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';

const [before, after] = ['old'.repeat(400), 'new'.repeat(500)];
const read = async (fs: FaultFileSystem) => (await readSmallFile(fs, '/file'))?.toString();

async function withOldFile(): Promise<FaultFileSystem> {
  const fs = new FaultFileSystem();
  await replaceFile(fs, '/file', Buffer.from(before));
  return fs;
}

it('leaves the old or the new content after a crash, and nothing in the way of the next call', async () => {
  const disk = await withOldFile();
  for (const { fs, isDone, label } of await crashPoints(disk, () => replaceFile(disk, '/file', Buffer.from(after)))) {
    expect(await read(fs), label).toBeOneOf(isDone ? [after] : [before, after]);
    await replaceFile(fs, '/file', Buffer.from('next'));
    expect([await read(fs), fs.paths()], label).toEqual(['next', ['/file']]);
  }
});

it.each(['create', 'write', 'sync', 'rename'])('leaves only the old file if the %s fails', async (failing) => {
  const fs = await withOldFile();
  fs.inject = ({ name }) => (name === failing ? 'no_space' : undefined);
  await expect(replaceFile(fs, '/file', Buffer.from(after))).rejects.toMatchObject({ code: 'no_space' });
  expect([await read(fs), fs.paths(), fs.openPaths()]).toEqual([before, ['/file'], []]);
});

it('throws the error of the callback, even if cleaning up fails too', async () => {
  const fs = await withOldFile();
  const replacing = replaceFile(fs, '/file', async (file) => {
    await file.write([Buffer.from(after)], 0);
    fs.inject = () => 'io_error';
    throw new CairnError('unavailable', 'the source has gone');
  });
  await expect(replacing).rejects.toMatchObject({ code: 'unavailable' });
  expect([await read(fs), fs.openPaths()]).toEqual([before, []]);
});
