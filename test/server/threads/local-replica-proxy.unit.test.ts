import { expect, it, vi } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { LocalReplicaProxy, replicaService } from '../../../src/server/threads/local-replica-proxy.js';
import type { LocalReplica } from '../../../src/store/replicated/replica/local-replica.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

it('ends the writes of a dead worker as failed, also one that is admitted only afterwards', async () => {
  const ended: unknown[] = [];
  const beginWrite: LocalReplica['beginWrite'] = async () => ({ admitted: [0], end: (written) => ended.push(written) });
  const gone = new AbortController();
  const service = replicaService({ beginWrite } as LocalReplica, gone.signal);
  const begin = () => service.beginWrite([]);
  await begin();
  const late = begin();
  expect(ended).toEqual([]);
  gone.abort();
  await late;
  expect(ended).toEqual([undefined, undefined]);
});

it.each([
  { name: 'whose deletion ends', isRewritten: false },
  { name: 'that is deleted, and stored again as collectable,', isRewritten: true },
])('does not confirm a blob $name during the lookup', async ({ isRewritten }) => {
  const store = new MemoryStore();
  if (isRewritten) await store.write(Buffer.from('a'), { collectable: true });
  vi.spyOn(store, 'stat').mockResolvedValueOnce([{ size: 1 }]);
  const [channel, numbers] = [{ proxy() {}, notifier() {} }, { pendingDeletes: new Int32Array(1) }];
  const replica = new LocalReplicaProxy(store, channel as never, numbers as never, undefined);
  const { hash } = digestBlob(Buffer.from('a'));
  expect(await replica.stat([hash], { intent: 'keep', reliedOn: true })).toEqual([undefined]);
});
