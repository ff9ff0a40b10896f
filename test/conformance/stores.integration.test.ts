// The blob store suite on the in-memory and disk stores. See also `stores.shared.nightly.system.test.ts` and
// `stores.composed.nightly.system.test.ts`.

import { blobStoreSuite } from './blob-store.js';
import { disk, memory } from './store-rows.js';

for (const { name, open, supports } of [memory, disk]) blobStoreSuite(name, open, supports);
