import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { openOutboards } from '../../../src/server/backend/outboards.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';
import { tasksOn } from '../../support/time/tasks.js';

it('removes orphaned outboards at startup, and others with their blobs, but not with a replaced file', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory, { durability: 'memory' });
    const files = () => readdir(join(directory, 'outboards'));
    await mkdir(join(directory, 'outboards'));
    await writeFile(join(directory, 'outboards', 'f'.repeat(64)), 'left behind');
    const watch = vi.spyOn(store, 'watch');
    const runtime = { clock: systemClock, random: systemRandom, tasks: tasksOn(systemClock) };
    const outboards = openOutboards(runtime, store, { directory, local: store });
    try {
      await expect.poll(files).toEqual([]);
      const { digest } = await store.write(seededRandom(1).bytes(2_000_000));
      await (await outboards.open(digest)).close();
      expect((await files()).length).toBe(1);

      const remove = vi.spyOn(nodeFileSystem, 'remove');
      onTestFinished(() => remove.mockRestore());
      watch.mock.lastCall![0]({ kind: 'large-blob-removed', hash: digest.hash });
      expect(remove).not.toHaveBeenCalled();

      await store.delete([digest.hash]);
      await expect.poll(files).toEqual([]);
    } finally {
      await outboards.close();
      await store.close();
    }
  }));
