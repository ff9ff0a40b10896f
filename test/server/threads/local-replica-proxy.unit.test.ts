import { expect, it } from 'vitest';
import { replicaService } from '../../../src/server/threads/local-replica-proxy.js';
import type { LocalReplica } from '../../../src/store/replicated/replica/local-replica.js';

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
