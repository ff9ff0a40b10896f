// The blob store suite on a disk store that evicts rows from memory, and on one shared with another thread.

import { blobStoreSuite } from './blob-store.js';
import { beyondMemory, shared } from './store-rows.js';

for (const { name, open, supports } of [beyondMemory, shared]) blobStoreSuite(name, open, supports);
