import { expect, it, onTestFinished, vi } from 'vitest';
import { EtcdKv } from '../../../src/meta/etcd/etcd-kv.js';
import { keyName } from '../../../src/meta/keys.js';
import { placementKey } from '../../../src/store/replicated/placement/placement.js';
import { etcdProgram, startEtcd } from '../../support/metadata/etcd.js';
import { describeWith } from '../../support/runner/shared.js';
import { serve } from '../../support/servers/served.js';
import { withDirectory } from '../../support/stores/local-store.js';

/** Delays the first placement until a worker watches the cluster's rows, and then gives that worker no changes. */
function hidePlacementFromWorker(): void {
  const { watch, txn } = EtcdKv.prototype;
  const watching = Promise.withResolvers<void>();
  let watchesCount = 0;
  vi.spyOn(EtcdKv.prototype, 'watch').mockImplementation(function (this: EtcdKv, range, options) {
    // The first two watches are the main thread's: that of its check of releases, and its own.
    if (keyName(range.start) !== 'cluster/' || ++watchesCount <= 2) return watch.call(this, range, options);
    watching.resolve();
    return watch.call(this, { start: range.start }, options);
  });
  vi.spyOn(EtcdKv.prototype, 'txn').mockImplementation(async function (this: EtcdKv, request) {
    if (request.success?.some((each) => each.kind === 'put' && keyName(each.key) === placementKey))
      await watching.promise;
    return txn.call(this, request);
  });
  onTestFinished(() => void vi.restoreAllMocks());
}

describeWith('a new cluster', 'etcd', etcdProgram, (program) => {
  it('takes a write through a worker that has not seen the first placement', () =>
    withDirectory(async (data) => {
      const etcd = await startEtcd(program, 1);
      onTestFinished(() => etcd.stop());
      hidePlacementFromWorker();
      const { server, url } = await serve(undefined, { data, workers: 1, meta: 'etcd', etcd: etcd.endpoints });
      try {
        const response = await fetch(`${url}/blobs`, { method: 'POST', body: 'early' });
        expect(response.status, await response.text()).toBe(201);
      } finally {
        await server.close();
      }
    }));
});
