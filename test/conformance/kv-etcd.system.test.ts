// The metadata suite over a real etcd.

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { EtcdKv } from '../../src/meta/etcd/etcd-kv.js';
import { textKey } from '../../src/meta/keys.js';
import { type EtcdCluster, etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { describeWith } from '../support/runner/shared.js';
import { kvSuite } from './kv.js';

describeWith('with a real etcd', 'etcd', etcdProgram, (program) => {
  let cluster: EtcdCluster;
  beforeAll(async () => {
    cluster = await startEtcd(program, 1);
  });
  afterAll(() => cluster.stop());

  it('sends concurrent reads in one request, and the stale ones in another', async () => {
    const onEngineRequest = vi.fn();
    const kv = new EtcdKv({
      endpoints: cluster.endpoints,
      prefix: 'cairn/',
      clock: systemClock,
      access: { onEngineRequest },
    });
    onTestFinished(() => kv.close());
    await Promise.all(Array.from({ length: 20 }, (_, at) => kv.get(textKey(`k${at}`), { stale: at % 2 === 0 })));
    expect(onEngineRequest.mock.calls.filter(([{ outcome }]) => outcome === 'ok')).toHaveLength(2);
  });

  kvSuite({
    name: 'EtcdKv',
    open: async () => {
      const open = () => new EtcdKv({ endpoints: cluster.endpoints, prefix: 'cairn/', clock: systemClock });
      let kv = open();
      return {
        kv,
        async reopen() {
          await kv.close();
          kv = open();
          return kv;
        },
        close: () => kv.close(),
      };
    },
  });
});
