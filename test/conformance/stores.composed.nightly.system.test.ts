// The blob store suite on composite stores, and on one with deferred syncs.

import { blobStoreSuite } from './blob-store.js';
import { decoratedDisk, lazilySynced, replicated } from './store-rows.js';

for (const { name, open, supports } of [lazilySynced, decoratedDisk, ...replicated])
  blobStoreSuite(name, open, supports);
