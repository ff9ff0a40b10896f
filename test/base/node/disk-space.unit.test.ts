import { expect, it } from 'vitest';
import { diskSpaceIn } from '../../../src/base/node/disk-space.js';

const counts = { blocks: 1000, bfree: 10, bavail: 10 };

it.each([
  { name: 'the fragment size, as on virtiofs', sizes: { bsize: 2 ** 20, frsize: 4096 } },
  { name: 'the block size if the file system reports no fragment size', sizes: { bsize: 4096, frsize: 0 } },
])('counts in units of $name', ({ sizes }) => {
  expect(diskSpaceIn({ ...counts, ...sizes })).toEqual({ totalBytes: 4_096_000, freeBytes: 40_960 });
});
