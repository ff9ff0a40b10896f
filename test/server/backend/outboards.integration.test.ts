import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { systemRandom } from '../../../src/base/random.js';
import { bucketDirectory } from '../../../src/server/backend/data-directory.js';
import { localOutboards, sweptOutboards } from '../../../src/server/backend/outboards.js';
import { BucketNodes } from '../../support/bucket-nodes.js';
import { openStoreIn, withDirectory } from '../../support/local-store.js';
import { seededRandom } from '../../support/random.js';

it('removes outboards with their blobs, and orphaned ones at startup', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory, { durability: 'memory' });
    const files = () => readdir(join(directory, 'outboards'));
    await mkdir(join(directory, 'outboards'));
    await writeFile(join(directory, 'outboards', 'f'.repeat(64)), 'left behind');
    const outboards = localOutboards(store, directory, systemRandom);
    try {
      await expect.poll(files).toEqual([]);
      const { digest } = await store.write(seededRandom(1).bytes(2_000_000));
      await (await outboards.open(digest)).close();
      expect((await files()).length).toBe(1);
      await store.delete([digest.hash]);
      await expect.poll(files).toEqual([]);
    } finally {
      await outboards.close();
      await store.close();
    }
  }));

it('keeps the outboards of a bucket on the local disk', () =>
  withDirectory(async (data) => {
    const nodes = await BucketNodes.open();
    const directory = bucketDirectory(data);
    const store = await nodes.start({ directory });
    const outboards = sweptOutboards(store, directory, systemRandom);
    try {
      const { digest } = await store.write(seededRandom(1).bytes(2_000_000));
      await (await outboards.open(digest)).close();
      expect(await readdir(join(directory, 'outboards'))).toHaveLength(1);
    } finally {
      await outboards.close();
      await nodes.close();
    }
  }));
