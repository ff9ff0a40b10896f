// The blob store suite on a bucket: with one node, and round-robin over three.

import { BucketNodes, inTurns } from '../support/bucket-nodes.js';
import { blobStoreSuite } from './blob-store.js';
import { memory } from './store-rows.js';

for (const count of [1, 3]) {
  blobStoreSuite(
    `BucketStore, ${count === 1 ? 'one node' : `${count} nodes in turns`}`,
    async () => {
      const nodes = await BucketNodes.open();
      const start = async () => inTurns(await Promise.all(Array.from({ length: count }, () => nodes.start())));
      let store = await start();
      return {
        store,
        async reopen() {
          await store.close();
          store = await start();
          return store;
        },
        close: () => nodes.close(),
      };
    },
    { ...memory.supports, durability: 'disk', completesOvertaken: true, usage: count === 1 },
  );
}
