// The metadata suite over MetaService, end to end from a client to a server's store.

import { MemoryStore } from '../support/memory-store.js';
import { serve } from '../support/served.js';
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
