// The metadata suite over MetaService, end to end from a client to a server's store.

import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { kvSuite } from './kv.js';
import { openRemoteKv } from './kv-kit.js';

kvSuite({
  name: 'RemoteKv',
  isLevelBehind: true,
  open: async () => {
    const { server, url } = await serve(new MemoryStore());
    const { kv, close } = await openRemoteKv(url);
    return {
      kv,
      async close() {
        await close();
        await server.close();
      },
    };
  },
});
