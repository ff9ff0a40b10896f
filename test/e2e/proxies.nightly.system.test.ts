// A server behind real reverse proxies: nginx in several common configurations, and HAProxy with a health check.

import { spawn, spawnSync } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { Code, createClient, type Transport } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, FileClient } from '../../src/client/client.js';
import {
  ActionCache,
  Capabilities,
  ContentAddressableStorage,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../src/gen/google/bytestream/bytestream_pb.js';
import { StorageService } from '../../src/gen/hugo/v1/storage/storage_pb.js';
import { useAuthority } from '../support/network/certificates.js';
import { documentedProxies } from '../support/network/documented-proxies.js';
import { freePorts } from '../support/network/free-ports.js';
import { nginxProgram, startNginx } from '../support/network/nginx.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';

const content = Buffer.from(seededRandom(5).bytes(3_000_000));
const authority = useAuthority();
let directory: string;
let server: CairnServerProcess;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-proxies-'));
  await writeFile(join(directory, 'page.txt'), 'hello');
  // Production servers have workers by default.
  server = await startCairnServer([
    '--data',
    join(directory, 'data'),
    '--workers',
    '1',
    '--gateway',
    'bazel',
    '--insecure',
  ]);
});
afterAll(async () => {
  await server.stop();
  await rm(directory, { recursive: true });
});

describeWith('nginx', 'nginx', nginxProgram, (program) => {
  const through = async (lines: string, use: (url: string) => Promise<void>, listen?: string) => {
    const proxy = await startNginx(program, lines, listen);
    try {
      await use(proxy.url);
    } finally {
      await proxy.stop();
    }
  };

  /** Stores and reads a blob and a file through the proxy. */
  const worksAt = async (url: string, ca?: string) => {
    const env = ca === undefined ? {} : { CAIRN_CA: ca };
    const cairn = (...args: string[]) => runCairn(args, { server: url, cwd: directory, env });
    const put = await cairn('put', 'page.txt');
    expect(put).toMatchObject({ code: 0, stdout: expect.stringMatching(/^blake3:[0-9a-f]{64} 5 page.txt\n$/) });
    expect((await cairn('get', put.stdout.split(' ')[0]!)).stdout).toBe('hello');
    expect(await cairn('file', 'put', 'page.txt')).toMatchObject({ code: 0 });
    expect((await cairn('file', 'get', 'page.txt')).stdout).toBe('hello');
    // The client's fallback to gRPC-Web must not use up a retry.
    const client = connect(url, { retryCount: 0, ...(ca !== undefined && { ca: await readFile(ca) }) });
    const { digest } = await client.put(content);
    expect((await buffer(client.get(digest))).equals(content)).toBe(true);
    client.close();
  };

  /** Runs `use` with the HTTPS address of an nginx that has the manual's configuration. */
  const throughDocumentedProxy = async (use: (url: string) => Promise<void>) => {
    const proxy = await documentedProxies.nginx(server.url, authority.server);
    await use(proxy.url).finally(proxy.stop);
  };

  /** Runs `use` with a plain gRPC transport. Unlike Cairn's own client, it cannot fall back to gRPC-Web. */
  const withGrpc = (use: (transport: Transport) => Promise<void>) =>
    throughDocumentedProxy(async (baseUrl) => {
      const sessionManager = new Http2SessionManager(baseUrl, {}, { ca: authority.trusted });
      try {
        await use(createGrpcTransport({ baseUrl, sessionManager }));
      } finally {
        sessionManager.abort();
      }
    });

  it("with the manual's configuration, serves the command line and the library", () =>
    throughDocumentedProxy((url) => worksAt(url, authority.ca)));

  it("with the manual's configuration, serves Bazel's calls for a cache miss and a cache hit", () =>
    withGrpc(async (transport) => {
      const digestOf = (data: Uint8Array) => ({
        hash: createHash('sha256').update(data).digest('hex'),
        sizeBytes: BigInt(data.length),
      });
      const storage = createClient(ContentAddressableStorage, transport);
      const actions = createClient(ActionCache, transport);
      const byteStream = createClient(ByteStream, transport);
      const action = Buffer.from('an action');
      const [actionDigest, digest] = [digestOf(action), digestOf(content)];
      const blobName = `blobs/${digest.hash}/${digest.sizeBytes}`;

      const { cacheCapabilities } = await createClient(Capabilities, transport).getCapabilities({});
      expect(cacheCapabilities?.actionCacheUpdateCapabilities?.updateEnabled).toBe(true);
      await expect(actions.getActionResult({ actionDigest })).rejects.toMatchObject({ code: Code.NotFound });
      const findMissing = async () =>
        (await storage.findMissingBlobs({ blobDigests: [actionDigest, digest] })).missingBlobDigests;
      expect(await findMissing()).toHaveLength(2);

      async function* writeRequests() {
        const pieceBytes = 16_384;
        for (let offset = 0; offset < content.length; offset += pieceBytes) {
          yield {
            resourceName: offset === 0 ? `uploads/${randomUUID()}/${blobName}` : '',
            writeOffset: BigInt(offset),
            data: content.subarray(offset, offset + pieceBytes),
            finishWrite: offset + pieceBytes >= content.length,
          };
        }
      }
      expect((await byteStream.write(writeRequests())).committedSize).toBe(digest.sizeBytes);
      await storage.batchUpdateBlobs({ requests: [{ digest: actionDigest, data: action }] });
      expect(await findMissing()).toEqual([]);
      await actions.updateActionResult({ actionDigest, actionResult: { outputFiles: [{ path: 'out', digest }] } });

      expect((await actions.getActionResult({ actionDigest })).outputFiles).toMatchObject([{ path: 'out', digest }]);
      const pieces: Uint8Array[] = [];
      for await (const { data } of byteStream.read({ resourceName: blobName })) pieces.push(data);
      expect(Buffer.concat(pieces).equals(content)).toBe(true);
    }));

  it("with the manual's configuration, forwards the block service as gRPC", () =>
    withGrpc(async (transport) => {
      // The server rejects file number 0. Only a call that reached it as gRPC gets this status.
      const read = createClient(StorageService, transport).read({ ino: 0n });
      await expect(read).rejects.toMatchObject({ code: Code.InvalidArgument });
    }));

  it('with proxy_pass, which speaks HTTP/1.1 to the server', () =>
    through(`location / { proxy_pass ${server.url}; }`, worksAt));

  it('with grpc_pass, which closes a connection after a number of requests', () =>
    through(
      `keepalive_requests 20; location / { grpc_pass grpc://${new URL(server.url).host}; }`,
      async (url) => {
        const client = connect(url);
        const blobs = Array.from({ length: 100 }, (_, index) => Buffer.alloc(1000, index));
        const stored = await Promise.all(blobs.map((blob) => client.put(blob)));
        for (const [index, { digest }] of stored.entries()) {
          expect((await buffer(client.get(digest))).equals(blobs[index]!)).toBe(true);
        }
        client.close();
      },
      'http2',
    ));

  it('with a path prefix', () =>
    through(`location /store/ { proxy_pass ${server.url}/; }`, async (url) => {
      await worksAt(`${url}/store`);
      const { stdout } = await runCairn(['sync', '.', '--exclude', 'data'], { server: `${url}/store`, cwd: directory });
      const tree = await fetch(`${url}/store/trees/${stdout.trim().split(':')[1]}`);
      expect(tree.url).toMatch(/\/store\/trees\/[0-9a-f]{64}\/$/);
      expect(await tree.text()).toContain('page.txt');
      const headers = { 'tus-resumable': '1.0.0', 'upload-length': '5' };
      const made = await fetch(`${url}/store/api/v1/tus`, { method: 'POST', headers });
      const upload = new URL(made.headers.get('location')!, made.url);
      expect((await fetch(upload, { method: 'HEAD', headers })).headers.get('upload-offset')).toBe('0');
    }));

  it('with a cache, which stores whole responses and serves ranges from them', () =>
    through(
      `location / { proxy_pass ${server.url}; proxy_cache kept; proxy_cache_lock on; proxy_cache_valid 1h; add_header x-cache $upstream_cache_status; }`,
      async (url) => {
        const files = new FileClient({ addresses: [url] });
        const expectRange = async (version: Buffer) => {
          const { file_id } = await files.upload('cached', version);
          for (let time = 0; time < 2; time++) {
            const read = await files.download(file_id, { start: 1_000_000, length: 10 });
            expect(read.equals(version.subarray(1_000_000, 1_000_010))).toBe(true);
          }
        };
        await expectRange(content);
        await expectRange(Buffer.from(content).reverse());
        files.close();
        const client = connect(url);
        const { digest } = await client.put(content);
        client.close();
        const blob = `${url}/blobs/${Buffer.from(digest.hash).toString('hex')}`;
        for (const status of ['MISS', 'HIT']) {
          const response = await fetch(blob, { headers: { range: 'bytes=5-9' } });
          expect([response.status, response.headers.get('x-cache')]).toEqual([206, status]);
          expect(Buffer.from(await response.arrayBuffer()).equals(content.subarray(5, 10))).toBe(true);
        }
      },
    ));
});

const haproxy = spawnSync('haproxy', ['-v']).error === undefined ? 'haproxy' : undefined;

describeWith('HAProxy', 'haproxy', haproxy, (program) => {
  it('finds the server healthy, by HTTP/1.0', async () => {
    const [port] = await freePorts(1);
    const configuration = join(directory, 'haproxy.cfg');
    await writeFile(
      configuration,
      `defaults
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
listen cairn
  bind 127.0.0.1:${port}
  stats enable
  stats uri /haproxy
  option httpchk GET /healthz
  server one ${new URL(server.url).host} check inter 100ms
`,
    );
    const child = spawn(program, ['-db', '-f', configuration], { stdio: 'ignore' });
    const exited = once(child, 'exit');
    try {
      const checked = async () => {
        const table = await fetch(`http://127.0.0.1:${port}/haproxy;csv`).then(
          (response) => response.text(),
          () => '',
        );
        return table.split('\n').find((line) => line.startsWith('cairn,one,')) ?? '';
      };
      // The row shows a check's result only until the next check starts.
      await expect.poll(checked).toMatch(/,UP,.*,L7OK,200,/);
    } finally {
      child.kill();
      await exited;
    }
  });
});
