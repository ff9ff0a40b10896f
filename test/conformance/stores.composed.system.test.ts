// The blob store suite over stores that are made of others, and over one that syncs later.

import { blobStoreSuite } from './blob-store.js';
import { decoratedDisk, lazilySynced, replicated } from './store-rows.js';

for (const { name, open, supports } of [lazilySynced, decoratedDisk, ...replicated])
  blobStoreSuite(name, open, supports);
