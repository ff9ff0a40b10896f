// Watches over an unreliable network.

import { create, toBinary } from '@bufbuild/protobuf';
import { createRouterTransport } from '@connectrpc/connect';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import { systemRandom } from '../../../src/base/random.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { connect } from '../../../src/client/client.js';
import { transportOver } from '../../../src/client/grpc/connect-transport.js';
import { RemoteKv } from '../../../src/client/services/remote-kv.js';
import { MetaService, WatchKeysResponseSchema } from '../../../src/gen/cairn/v1/meta_service_pb.js';
import { everyKey, textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { expectCode, iterate, putOne, take } from '../../conformance/kv-kit.js';
import { type CuttingProxy, startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

let served: Served;
let proxy: CuttingProxy;
let clients: CairnClient[];
/** Connected directly to the server. */
let direct: KvStore;
/** Through the proxy. */
let kv: KvStore;

beforeEach(async () => {
  served = await serve(new MemoryStore());
  proxy = await startCuttingProxy(served.url);
  clients = [connect(served.url), connect(proxy.url)];
  [direct, kv] = (await Promise.all(clients.map((client) => client.metadata()))) as [KvStore, KvStore];
});

afterEach(async () => {
  for (const client of clients) client.close();
  await proxy.close();
  await served.server.close();
});

const puts = async (count: number) => {
  const revisions: number[] = [];
  for (let i = 0; i < count; i++) revisions.push(await putOne(direct, textKey('key'), `${i}`));
  return revisions;
};

it('resumes a watch after a broken connection, without a gap', async () => {
  const [from, ...before] = await puts(3);
  const watch = iterate(kv.watch(everyKey, { from: from! + 1 }));
  const seen = await take(watch, 2);
  for (let round = 0; round < 3; round++) {
    const waiting = take(watch, 4);
    proxy.refuses = true;
    proxy.cutAll();
    before.push(...(await puts(4)));
    proxy.refuses = false;
    seen.push(...(await waiting));
  }
  expect(seen.map(({ revision }) => revision)).toEqual(before);
  await watch.return?.();
});

it('ends a watch with its connection if endsWhenCutOff is set', async () => {
  const [from] = await puts(1);
  const watch = iterate(kv.watch(everyKey, { from: from!, endsWhenCutOff: true }));
  await take(watch, 1);
  const next = watch.next();
  proxy.cutAll();
  await expectCode(next, 'unavailable');
});

it('resumes a watch that has not received an event yet', async () => {
  let asked = 0;
  const first = toBinary(WatchKeysResponseSchema, create(WatchKeysResponseSchema, { revision: 7n }));
  const next = async () => {
    if (asked++ === 0) throw new CairnError('unavailable', 'draining');
    return first;
  };
  const call = () => Promise.reject();
  const transport = transportOver({ call, open: async () => ({ next, only: next, giveUp: () => {} }) });
  const remote = new RemoteKv({ transport, call, clock: systemClock, random: systemRandom });
  const watch = remote.watch(everyKey, { from: 5, tellsProgress: true });
  expect(await take(iterate(watch), 1)).toEqual([{ revision: 7, events: [] }]);
});

it('resumes an idle watch after the last progress report, since older history may be compacted', async () => {
  const asked: bigint[] = [];
  const transport = createRouterTransport(({ service }) => {
    service(MetaService, {
      async *watchKeys({ from }) {
        asked.push(from);
        yield { revision: from - 1n };
        if (asked.length < 3) yield { revision: BigInt(10 * asked.length) };
        else yield { revision: 40n, events: [{ item: { key: textKey('a'), revision: 40n }, deleted: true }] };
      },
    });
  });
  const remote = new RemoteKv({ transport, call: () => Promise.reject(), clock: systemClock, random: systemRandom });
  const watch = iterate(remote.watch(everyKey, { from: 5 }));
  expect(await take(watch, 1)).toMatchObject([{ revision: 40 }]);
  expect(asked).toEqual([5n, 11n, 21n]);
  await watch.return?.();
  const relying = iterate(remote.watch(everyKey, { from: 41, endsWhenCutOff: true }));
  await take(relying, 1);
  await expectCode(relying.next(), 'unavailable');
});

it('fails a watch if the changes that it missed were compacted', async () => {
  const [from] = await puts(1);
  const watch = iterate(kv.watch(everyKey, { from: from! }));
  await take(watch, 1);
  const waiting = expectCode(watch.next(), 'out_of_range');
  proxy.refuses = true;
  proxy.cutAll();
  await direct.compact((await puts(2)).at(-1)!);
  proxy.refuses = false;
  await waiting;
});

it('fails a watch if the server was never reached', async () => {
  proxy.refuses = true;
  await expectCode(iterate(kv.watch(everyKey, { from: 1 })).next(), 'unavailable');
});

it('cancels a watch that is waiting to reconnect', async () => {
  const [from] = await puts(1);
  const end = new AbortController();
  const watch = iterate(kv.watch(everyKey, { from: from!, signal: end.signal }));
  await take(watch, 1);
  const waiting = expectCode(watch.next(), 'canceled');
  proxy.refuses = true;
  proxy.cutAll();
  end.abort();
  await waiting;
});
