// The blob store suite over a store on disk whose rows leave memory, and over one that another thread uses.

import { blobStoreSuite } from './blob-store.js';
import { beyondMemory, shared } from './store-rows.js';

for (const { name, open, supports } of [beyondMemory, shared]) blobStoreSuite(name, open, supports);
