// The blob store conformance suite, through the client against a real server.

import { describe, expect, it } from 'vitest';
import { errorCode } from '../../src/base/errors.js';
import { limits } from '../../src/base/limits.js';
import { connect } from '../../src/client/client.js';
import { RemoteStore } from '../../src/client/remote-store.js';
import { blobStoreSuite } from '../conformance/blob-store.js';
import type { OpenedStore } from '../conformance/blob-store-kit.js';
import { MemoryStore } from '../support/memory-store.js';
import { serve } from '../support/served.js';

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

describe('RemoteStore', () => {
  it('rejects a stream with an unknown digest that is too large to buffer', async () => {
    const { store, close } = await openRemote();
    const piece = new Uint8Array(limits.uploadChunkBytes);
    async function* long() {
      for (let bytes = 0; bytes <= limits.unnamedSourceBytesMax; bytes += piece.length) yield piece;
    }
    await expect(store.write(long()).catch((error: unknown) => Promise.reject(errorCode(error)))).rejects.toBe(
      'too_large',
    );
    await close();
  });
});
