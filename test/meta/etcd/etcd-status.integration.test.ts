// A stand-in for an empty etcd that reserves `Status` for root, as release 3.6.5 does.

import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { Code, ConnectError, type ConnectRouter } from '@connectrpc/connect';
import { connectNodeAdapter } from '@connectrpc/connect-node';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { Cluster, KV, Maintenance } from '../../../src/gen/etcd/etcdserverpb_pb.js';
import { EtcdKv } from '../../../src/meta/etcd/etcd-kv.js';
import { checkEtcdPrefix } from '../../../src/server/config/check-etcd-prefix.js';

const header = { memberId: 0xabn, revision: 7n, raftTerm: 3n };
const emptyRange = { response: { case: 'responseRange', value: { header } } } as const;

async function etcdWhoseStatusFails(code: Code) {
  const routes = (router: ConnectRouter) =>
    router
      .service(KV, {
        range: () => ({ header }),
        txn: ({ success }) => ({ header, responses: success.map(() => emptyRange) }),
      })
      .service(Cluster, { memberList: () => ({ header }) })
      .service(Maintenance, { status: () => Promise.reject(new ConnectError('etcdserver: refused', code)) });
  const server = createServer(connectNodeAdapter({ routes })).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const etcd = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  const kv = new EtcdKv({ endpoints: etcd, prefix: 'cairn/', clock: systemClock });
  onTestFinished(async () => {
    await kv.close();
    server.close();
  });
  return { kv, config: { etcd, etcdPrefix: 'cairn/' } };
}

it('reports the revision and that there is a leader, without the members', async () => {
  const { kv } = await etcdWhoseStatusFails(Code.PermissionDenied);
  const want = { engine: 'etcd', nodeId: 'ab', term: 3, revision: 7, leaderId: 'unknown', peers: [] };
  expect(await kv.status()).toMatchObject(want);
});

it('checks the prefix of a new cluster without `Status`, whose other failures it does not hide', async () => {
  const { kv, config } = await etcdWhoseStatusFails(Code.Unimplemented);
  await checkEtcdPrefix(kv, { config, clock: systemClock, logger: { warn() {} } });
  await expect(kv.status()).rejects.toMatchObject({ code: 'unimplemented' });
});
