// Opens a `LocalStore` configured like the server's.

import { join } from 'node:path';
import { systemClock } from '../src/base/clock.js';
import { storeLimits } from '../src/base/limits/store.js';
import { systemRandom } from '../src/base/random.js';
import { nodeFileSystem } from '../src/lib/log/node-file-system.js';
import { segmentBytesTarget } from '../src/server/backend/data-directory.js';
import type { LocalStore } from '../src/store/cas/local-store.js';
import { openLocalStore } from '../src/store/cas/open-local-store.js';
import { levelIndexHome } from '../src/store/cas/rows/level-index.js';

export function openBenchStore(directory: string): Promise<LocalStore> {
  return openLocalStore({
    directory,
    fs: nodeFileSystem,
    index: levelIndexHome(join(directory, 'index')),
    durability: 'disk',
    indexMemoryBytes: 2 ** 30,
    tableSaveChangesMin: storeLimits.tableSaveChangesMin,
    segmentBytesTarget,
    maintenanceIntervalMilliseconds: 5000,
    clock: systemClock,
    random: systemRandom,
    report: () => {},
  });
}
