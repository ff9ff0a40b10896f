// Outboards whose files are in memory.

import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { Outboards } from '../../../src/store/cas/outboards/outboards.js';
import { FaultFileSystem } from '../disk/fault-file-system.js';

export function memoryOutboards(store: Pick<BlobStore, 'open'>): Outboards {
  const fs = new FaultFileSystem();
  // This takes effect before it returns.
  void fs.makeDirectory('/data/temp');
  return new Outboards(store, { fs, directory: '/data', clock: systemClock, random: systemRandom });
}
