// Bazel 9 stores a build, cleans, and hits, against servers with accounts. Starting Bazel costs seconds of CPU time, so
// the tests of one digest function share a Bazel server.

import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { Capabilities } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import {
  type BazelAction,
  BazelWorkspace,
  bazelProgram,
  bearer,
  grpcCache,
  printSlice,
  remoteHits,
} from '../support/bazel-workspace.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/cairn-process.js';
import { startCuttingProxy } from '../support/cutting-proxy.js';
import { RaftProcesses } from '../support/raft-processes.js';
import { describeWith } from '../support/shared.js';
import { installed, run } from './toolchains.js';

const largeBytes = 5_000_000;
const actions: readonly BazelAction[] = [
  { name: 'large', script: `{ echo "$SALT"; seq ${largeBytes} | head -c ${largeBytes}; } > "$0"` },
  { name: 'empty', script: 'echo "printed for $SALT" >&2; : > "$0"' },
  {
    name: 'tree',
    isTree: true,
    script: `mkdir -p "$0/sub" && ${await printSlice(1, 1000)} > "$0/a" && ${await printSlice(2, 300_000)} > "$0/sub/b"`,
  },
  { name: 'linked', inputs: ['large', 'tree'], script: 'cat "$1" "$2/a" "$2/sub/b" | cksum > "$0"' },
];

/** As for bazel-remote with `--htpasswd_file` and `--allow_unauthenticated_reads`. */
const bazelRemoteRc = (httpHost: string, grpcHost: string) => `
build:http --remote_cache=http://builder:top-secret@${httpHost}
build:grpc --remote_cache=grpc://builder:top-secret@${grpcHost} --remote_cache_compression
build:http-anonymous --remote_cache=http://${httpHost} --noremote_upload_local_results
build:grpc-anonymous --remote_cache=grpc://${grpcHost} --noremote_upload_local_results
`;

describeWith('Bazel 9', 'Bazel from conda-forge', installed(bazelProgram), () => {
  let directory: string;
  let server: CairnServerProcess;
  let [admin, writer, reader] = ['', '', ''];
  let bazel: BazelWorkspace;

  function startServer(...more: readonly string[]): Promise<CairnServerProcess> {
    const flags = [
      '--data',
      join(directory, 'data'),
      '--gateway',
      'bazel,http',
      '--max-size',
      '1GiB',
      '--workers',
      '1',
    ];
    return startCairnServer([...flags, ...more], { ownProcess: true });
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-bazel-'));
    const data = ['--data', join(directory, 'data')];
    const tokenOf = async (name: string, role: string) => {
      await runCairn(['user', 'add', name, '--role', role, '--no-password', ...data]);
      return (await runCairn(['token', 'create', '--account', name, ...data])).stdout.trim();
    };
    admin = await tokenOf('root', 'admin');
    [writer, reader] = [await tokenOf('ci', 'writer'), await tokenOf('developer', 'reader')];
    server = await startServer();
  });
  afterAll(async () => {
    await server.stop();
    await rm(directory, { recursive: true, force: true });
  });

  it('reports only to a writer that it may update results', async () => {
    const client = createClient(Capabilities, createGrpcTransport({ baseUrl: server.url }));
    const mayUpdate = async (token: string) => {
      const { cacheCapabilities } = await client.getCapabilities({}, { headers: { authorization: `Bearer ${token}` } });
      return cacheCapabilities?.actionCacheUpdateCapabilities?.updateEnabled;
    };
    expect([await mayUpdate(writer), await mayUpdate(reader)]).toEqual([true, false]);
  });

  function useDigestFunction(name: string): void {
    beforeAll(async () => {
      const program = (await run('sh', ['-c', 'command -v "$0"', bazelProgram])).stdout.trim();
      bazel = await BazelWorkspace.create(program, join(directory, name), actions, [`--digest_function=${name}`]);
    });
    afterAll(() => bazel.close());
  }

  /** Builds from nothing. Returns Bazel's log. */
  async function build(salt: string, flags: readonly string[]): Promise<string> {
    await bazel.clean();
    return bazel.build({ salt, flags });
  }

  async function outputs(): Promise<string[]> {
    const files = ['large', 'empty', 'linked'].map((name) => bazel.outputOf(name));
    files.push(...['a', 'sub/b'].map((path) => join(bazel.outputOf('tree'), path)));
    return Promise.all(files.map((file) => readFile(file, 'base64')));
  }

  /** Returns a check that another build takes the same outputs from a cache. */
  async function store(salt: string, flags: readonly string[]) {
    const log = await build(salt, flags);
    expect([remoteHits(log), log]).toEqual([0, expect.not.stringContaining('WARNING: Remote Cache')]);
    const stored = await outputs();
    return async (hitFlags: readonly string[]) => {
      const hitLog = await build(salt, hitFlags);
      expect(remoteHits(hitLog), hitLog).toBe(actions.length);
      expect(hitLog).toContain(`printed for ${salt}`);
      expect((await outputs()).map((output, index) => output === stored[index])).not.toContain(false);
    };
  }

  const httpCache = (url: string, token: string) => [`--remote_cache=${url}/cache/main`, ...bearer(token)];

  describe.each(['sha256', 'blake3'])('with %s', (digestFunction) => {
    useDigestFunction(digestFunction);

    it.each([
      ['gRPC', (url: string, token: string) => [...grpcCache(url, token), '--remote_instance_name=team/main']],
      ['HTTP', httpCache],
    ])('stores as a writer and hits as a reader, over %s', async (protocol, cache) => {
      const expectHits = await store(`${digestFunction} ${protocol}`, cache(server.url, writer));
      await expectHits(cache(server.url, reader));
    });

    it('moves fewer bytes with --remote_cache_compression, and no outputs with --remote_download_minimal', async () => {
      const proxy = await startCuttingProxy(server.url);
      try {
        const salt = `${digestFunction} compressed`;
        const flags = [...grpcCache(proxy.url, writer), '--remote_cache_compression'];
        const expectHits = await store(salt, flags);
        expect(remoteHits(await build(salt, [...flags, '--remote_download_minimal']))).toBe(actions.length);
        expect(await readdir(join(bazel.outputOf('large'), '..'))).not.toContain('large.out');
        expect(proxy.bytesToClient).toBeLessThan(50_000);
        await expectHits(flags);
        expect(Math.max(proxy.bytesToServer, proxy.bytesToClient)).toBeLessThan(largeBytes / 2);
      } finally {
        await proxy.close();
      }
    });

    if (digestFunction !== 'sha256') return;

    it('stores over each protocol and hits over the other, with a .bazelrc for bazel-remote', async () => {
      const client = connect(server.url, { token: admin });
      const access = await client.access();
      onTestFinished(async () => {
        await access.setNamespace({ namespace: '_bazel', isPublic: false });
        client.close();
      });
      await (await client.accounts()).addAccount({ name: 'builder', roles: ['writer'], password: 'top-secret' });
      const { host } = new URL(server.url);
      await bazel.writeBazelrc(bazelRemoteRc(host, host));
      const expectHttpResults = await store('moved HTTP', ['--config=http']);
      const expectGrpcResults = await store('moved gRPC', ['--config=grpc']);
      await expectHttpResults(['--config=grpc']);
      await expectGrpcResults(['--config=http']);
      await access.setNamespace({ namespace: '_bazel', isPublic: true });
      await expectHttpResults(['--config=grpc-anonymous']);
      await expectGrpcResults(['--config=http-anonymous']);
    });

    it('builds as a reader without storing anything', async () => {
      for (const cache of [grpcCache, httpCache]) {
        await build('of a reader', cache(server.url, reader));
        expect(remoteHits(await build('of a reader', cache(server.url, reader)))).toBe(0);
      }
    });

    it('stores and hits through a tier, also after its upstream was killed', async () => {
      const startTier = (name: string) =>
        startCairnServer(['--data', join(directory, name), '--upstream', server.url], {
          env: { CAIRN_UPSTREAM_TOKEN: writer },
        });
      const [office, laptop] = [await startTier('office'), await startTier('laptop')];
      try {
        const expectHits = await store('tiers', grpcCache(office.url, writer));
        await expectHits([...grpcCache(laptop.url, reader), '--remote_cache_compression']);
        const expectHttpHits = await store('tiers over HTTP', httpCache(office.url, writer));
        await expectHttpHits(httpCache(laptop.url, reader));

        await server.stop('SIGKILL');
        await expectHits(grpcCache(office.url, writer));
        await expectHits(grpcCache(laptop.url, reader));
        await expectHttpHits(httpCache(laptop.url, reader));
        const log = await build('during the outage', grpcCache(office.url, writer));
        expect([remoteHits(log), log]).toEqual([0, expect.stringContaining('the upstream is away')]);

        server = await startServer('--listen', new URL(server.url).host);
        const status = async () => (await runCairn(['status', '--token', writer], { server: office.url })).stdout;
        await expect.poll(status).toContain('is connected');
        const expectLaterHits = await store('during the outage', grpcCache(office.url, writer));
        await expectLaterHits(grpcCache(server.url, reader));
      } finally {
        await Promise.all([office.stop(), laptop.stop()]);
      }
    });

    it('hits after the loss of the node that took the writes, also through a tier', async () => {
      const cluster = await RaftProcesses.start(join(directory, 'cluster'), 3, { flags: ['--gateway', 'bazel'] });
      try {
        const [first, second] = cluster.names as [string, string];
        const urls = [cluster.urlOf(first)!, cluster.urlOf(second)!] as const;
        const tier = await startCairnServer(['--data', join(directory, 'near'), '--upstream', urls.join(',')]);
        onTestFinished(async () => void (await tier.stop()));
        const expectHits = await store('cluster', grpcCache(urls[0]));
        await cluster.kill(first);
        await expectHits(grpcCache(urls[1]));
        await expectHits(grpcCache(tier.url));
      } finally {
        await cluster.stop();
      }
    });
  });
});
