// Bazel 9 stores a build, cleans, and hits, against a server with accounts.

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { expect, it } from 'vitest';
import { Capabilities } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { grpcCache, remoteHits } from '../support/build-caches/bazel-workspace.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { actions, describeBazel, httpCache, largeBytes } from './bazel-builds.js';

for (const digestFunction of ['sha256', 'blake3'] as const) {
  describeBazel(digestFunction, (bazel) => {
    it.each([
      ['gRPC', (url: string, token: string) => [...grpcCache(url, token), '--remote_instance_name=team/main']],
      ['HTTP', httpCache],
    ])('stores as a writer and hits as a reader, over %s', async (protocol, cache) => {
      const { writer, reader } = bazel.tokens;
      const expectHits = await bazel.store(protocol, cache(bazel.server.url, writer));
      await expectHits(cache(bazel.server.url, reader));
    });

    it('moves fewer bytes with --remote_cache_compression, and no outputs with --remote_download_minimal', async () => {
      const { writer } = bazel.tokens;
      const proxy = await startCuttingProxy(bazel.server.url);
      try {
        const salt = 'compressed';
        const flags = [...grpcCache(proxy.url, writer), '--remote_cache_compression'];
        const expectHits = await bazel.store(salt, flags);
        expect(remoteHits(await bazel.build(salt, [...flags, '--remote_download_minimal']))).toBe(actions.length);
        expect(await readdir(join(bazel.workspace.outputOf('large'), '..'))).not.toContain('large.out');
        expect(proxy.bytesToClient).toBeLessThan(50_000);
        await expectHits(flags);
        expect(Math.max(proxy.bytesToServer, proxy.bytesToClient)).toBeLessThan(largeBytes / 2);
      } finally {
        await proxy.close();
      }
    });

    if (digestFunction !== 'sha256') return;

    it('reports only to a writer that it may update results', async () => {
      const { writer, reader } = bazel.tokens;
      const client = createClient(Capabilities, createGrpcTransport({ baseUrl: bazel.server.url }));
      const mayUpdate = async (token: string) => {
        const { cacheCapabilities } = await client.getCapabilities(
          {},
          { headers: { authorization: `Bearer ${token}` } },
        );
        return cacheCapabilities?.actionCacheUpdateCapabilities?.updateEnabled;
      };
      expect([await mayUpdate(writer), await mayUpdate(reader)]).toEqual([true, false]);
    });
  });
}
