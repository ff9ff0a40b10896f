// Opens a `LocalStore` on the real disk. Maintenance runs only when a test triggers it.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../../src/base/clock.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { systemRandom } from '../../../src/base/random.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { type LocalStoreOptions, openLocalStore } from '../../../src/store/cas/open-local-store.js';
import { levelIndexHome } from '../../../src/store/cas/rows/level-index.js';
import { serverDefaults } from '../servers/server-defaults.js';

const never = 2 ** 31 - 1;

export function openStoreIn(directory: string, options: Partial<LocalStoreOptions> = {}): Promise<LocalStore> {
  return openLocalStore({
    directory,
    fs: nodeFileSystem,
    index: levelIndexHome(join(directory, 'index')),
    durability: 'disk',
    indexMemoryBytes: serverDefaults.indexMemoryBytes,
    tableSaveChangesMin: storeLimits.tableSaveChangesMin,
    segmentBytesTarget: 1 << 20,
    maintenanceIntervalMilliseconds: never,
    clock: systemClock,
    random: systemRandom,
    report: () => {},
    ...options,
  });
}

/** Runs `body` with a directory that is removed afterwards. */
export async function withDirectory<T>(body: (directory: string) => Promise<T>): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-test-'));
  try {
    return await body(directory);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
