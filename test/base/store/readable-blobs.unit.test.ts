import { expect, it } from 'vitest';
import { emptyDigest } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import type { StatOptions } from '../../../src/base/store/blob-store.js';
import { holdBlob } from '../../../src/base/store/readable-blobs.js';

const stat = { size: 1 };

it.each([
  { name: 'on a quorum', held: stat, read: stat, want: stat },
  { name: 'that no quorum confirms', held: undefined, read: stat, want: 'unavailable' },
  { name: 'that is absent', held: undefined, read: undefined, want: undefined },
])('holdBlob of a blob $name', async ({ held, read, want }) => {
  const store = { stat: async (_: unknown, options?: StatOptions) => [options?.intent ? held : read] };
  expect(await holdBlob(store, emptyDigest.hash).catch(errorCode)).toEqual(want);
});
