// The blob store suite over the plainest implementation and over the one on disk. More of them: `stores.shared.system.test.ts`,
// `stores.composed.system.test.ts`.

import { blobStoreSuite } from './blob-store.js';
import { disk, memory } from './store-rows.js';

for (const { name, open, supports } of [memory, disk]) blobStoreSuite(name, open, supports);
