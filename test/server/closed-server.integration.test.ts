import { expect, it } from 'vitest';
import { collectGarbage } from '../support/runner/collect-garbage.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { settle } from '../support/time/settle.js';

async function useServer(): Promise<WeakRef<MemoryStore>> {
  const store = new MemoryStore();
  const { server, url } = await serve(store);
  await (await fetch(`${url}/blobs`, { method: 'POST', body: 'a blob' })).text();
  await server.close();
  return new WeakRef(store);
}

it('leaves no timer that keeps it in memory', async () => {
  const store = await useServer();
  // The compiler's threads and closing sockets may hold on to it for a while.
  const isFreed = async () => {
    await settle();
    await collectGarbage();
    return store.deref() === undefined;
  };
  await expect.poll(isFreed).toBe(true);
});
