// Bazel 9 with the settings of bazel-remote, as a reader, and through tiers.

import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { placeholderToken } from '../../src/api/auth/credentials.js';
import { connect } from '../../src/client/connect.js';
import { bearer, grpcCache, remoteHits } from '../support/build-caches/bazel-workspace.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeBazel, httpCache } from './bazel-builds.js';

/** As for bazel-remote with `--htpasswd_file` and `--allow_unauthenticated_reads`. */
const bazelRemoteRc = (httpHost: string, grpcHost: string) => `
build:http --remote_cache=http://builder:top-secret@${httpHost}
build:grpc --remote_cache=grpc://builder:top-secret@${grpcHost} --remote_cache_compression
build:http-anonymous --remote_cache=http://${httpHost} --noremote_upload_local_results
build:grpc-anonymous --remote_cache=grpc://${grpcHost} --noremote_upload_local_results
`;

describeBazel('sha256', (bazel) => {
  it('stores over each protocol and hits over the other, with a .bazelrc for bazel-remote', async () => {
    const { admin } = bazel.tokens;
    const client = connect(bazel.server.url, { token: admin });
    const access = await client.access();
    onTestFinished(async () => {
      await access.setNamespace({ namespace: '_bazel', isPublic: false });
      client.close();
    });
    await (await client.accounts()).addAccount({ name: 'builder', roles: ['writer'], password: 'top-secret' });
    const { host } = new URL(bazel.server.url);
    await bazel.workspace.writeBazelrc(bazelRemoteRc(host, host));
    const expectHttpResults = await bazel.store('moved HTTP', ['--config=http']);
    const expectGrpcResults = await bazel.store('moved gRPC', ['--config=grpc']);
    await expectHttpResults(['--config=grpc']);
    await expectGrpcResults(['--config=http']);
    await access.setNamespace({ namespace: '_bazel', isPublic: true });
    await expectHttpResults(['--config=grpc-anonymous']);
    await expectGrpcResults(['--config=http-anonymous']);
    // As a fork, by docs/operating/oidc.md.
    for (const protocol of ['grpc', 'http'])
      await expectHttpResults([`--config=${protocol}-anonymous`, ...bearer(placeholderToken)]);
  });

  it('builds as a reader without storing anything', async () => {
    const { reader } = bazel.tokens;
    for (const cache of [grpcCache, httpCache]) {
      await bazel.build('of a reader', cache(bazel.server.url, reader));
      expect(remoteHits(await bazel.build('of a reader', cache(bazel.server.url, reader)))).toBe(0);
    }
  });

  it('stores and hits through a tier, also after its upstream was killed', async () => {
    const { writer, reader } = bazel.tokens;
    const startTier = (name: string) =>
      startCairnServer(['--data', join(bazel.directory, name), '--upstream', bazel.server.url], {
        env: { CAIRN_UPSTREAM_TOKEN: writer },
      });
    const [office, laptop] = [await startTier('office'), await startTier('laptop')];
    try {
      const expectHits = await bazel.store('tiers', grpcCache(office.url, writer));
      await expectHits([...grpcCache(laptop.url, reader), '--remote_cache_compression']);
      const expectHttpHits = await bazel.store('tiers over HTTP', httpCache(office.url, writer));
      await expectHttpHits(httpCache(laptop.url, reader));

      await bazel.server.stop('SIGKILL');
      await expectHits(grpcCache(office.url, writer));
      await expectHits(grpcCache(laptop.url, reader));
      await expectHttpHits(httpCache(laptop.url, reader));
      const log = await bazel.build('during the outage', grpcCache(office.url, writer));
      expect([remoteHits(log), log]).toEqual([0, expect.stringContaining('the upstream is away')]);

      await bazel.startServer('--listen', new URL(bazel.server.url).host);
      const status = async () => (await runCairn(['status', '--token', writer], { server: office.url })).stdout;
      await expect.poll(status).toContain('is connected');
      const expectLaterHits = await bazel.store('during the outage', grpcCache(office.url, writer));
      await expectLaterHits(grpcCache(bazel.server.url, reader));
    } finally {
      await Promise.all([office.stop(), laptop.stop()]);
    }
  });
});
