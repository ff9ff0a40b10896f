// The blob store conformance suite, through the client against a real server.

import { connect } from '../../src/client/client.js';
import { RemoteStore } from '../../src/client/remote-store.js';
import { blobStoreSuite } from '../conformance/blob-store.js';
import type { OpenedStore } from '../conformance/blob-store-kit.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';

async function openRemote(): Promise<OpenedStore> {
  const served = await serve(new MemoryStore());
  const store = new RemoteStore({ client: connect(served.url), durability: 'memory' });
  return {
    store,
    async close() {
      await store.close();
      await served.server.close();
    },
  };
}

blobStoreSuite('RemoteStore', openRemote, {
  durability: 'memory',
  localPath: false,
  completesOvertaken: false,
  existedInRaces: false,
  cancelIsFinal: false,
  readsAfterDelete: false,
  usage: true,
  sourceErrorsAsTheyAre: true,
});
