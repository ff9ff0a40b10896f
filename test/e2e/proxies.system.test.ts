// What stands between servers and their users, as people set it up: nginx in four ways, and HAProxy, which asks for health.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, FileClient } from '../../src/client/client.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/cairn-process.js';
import { useAuthority } from '../support/certificates.js';
import { freePorts } from '../support/free-ports.js';
import { nginxProgram, startNginx } from '../support/nginx.js';
import { seededRandom } from '../support/random.js';
import { describeWith } from '../support/shared.js';
import { readProjectFile } from '../support/source-tree.js';

const content = Buffer.from(seededRandom(5).bytes(3_000_000));
const authority = useAuthority();
let directory: string;
let server: CairnServerProcess;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-proxies-'));
  await writeFile(join(directory, 'page.txt'), 'hello');
  // With a worker, as people have it.
  server = await startCairnServer(['--data', join(directory, 'data'), '--workers', '1']);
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

  /** What people do most: store, sync, and look. */
  const worksAt = async (url: string, ca?: string) => {
    const env = ca === undefined ? {} : { CAIRN_CA: ca };
    const cairn = (...args: string[]) => runCairn(args, { server: url, cwd: directory, env });
    const put = await cairn('put', 'page.txt');
    expect(put).toMatchObject({ code: 0, stdout: expect.stringMatching(/^blake3:[0-9a-f]{64} 5 page.txt\n$/) });
    expect((await cairn('get', put.stdout.split(' ')[0]!)).stdout).toBe('hello');
    expect(await cairn('file', 'put', 'page.txt')).toMatchObject({ code: 0 });
    expect((await cairn('file', 'get', 'page.txt')).stdout).toBe('hello');
    // What a client finds out about a proxy costs no retry.
    const client = connect(url, { retryCount: 0, ...(ca !== undefined && { ca: await readFile(ca) }) });
    const { digest } = await client.put(content);
    expect((await buffer(client.get(digest))).equals(content)).toBe(true);
    client.close();
  };

  it('as docs/OPERATING.md has it', () => {
    const [, lines] = /^server \{\n {2}listen 443 ssl http2;\n([\s\S]*?)^}/m.exec(
      readProjectFile('docs/OPERATING.md'),
    )!;
    const here = lines!
      .replace('server.pem', authority.server.cert)
      .replace('server.key', authority.server.key)
      .replaceAll('127.0.0.1:9000', new URL(server.url).host);
    const works = (url: string) => worksAt(url.replace('http://127.0.0.1', 'https://localhost'), authority.ca);
    return through(here, works, 'ssl http2');
  });

  it('with proxy_pass, which speaks HTTP/1.1 to the server', () =>
    through(`location / { proxy_pass ${server.url}; }`, worksAt));

  it('with grpc_pass, which ends connections after so many requests', () =>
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

  it('with a path before ours', () =>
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

  it('with a cache, which keeps whole answers and cuts parts from them', () =>
    through(
      `location / { proxy_pass ${server.url}; proxy_cache kept; proxy_cache_lock on; proxy_cache_valid 1h; add_header x-cache $upstream_cache_status; }`,
      async (url) => {
        const files = new FileClient({ addresses: [url] });
        const part = async (version: Buffer) => {
          const { file_id } = await files.upload('cached', version);
          for (let time = 0; time < 2; time++) {
            const read = await files.download(file_id, { start: 1_000_000, length: 10 });
            expect(read.equals(version.subarray(1_000_000, 1_000_010))).toBe(true);
          }
        };
        await part(content);
        await part(Buffer.from(content).reverse());
        files.close();
        const client = connect(url);
        const { digest } = await client.put(content);
        client.close();
        const blob = `${url}/blobs/${Buffer.from(digest.hash).toString('hex')}`;
        for (const status of ['MISS', 'HIT']) {
          const answer = await fetch(blob, { headers: { range: 'bytes=5-9' } });
          expect([answer.status, answer.headers.get('x-cache')]).toEqual([206, status]);
          expect(Buffer.from(await answer.arrayBuffer()).equals(content.subarray(5, 10))).toBe(true);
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
          (answer) => answer.text(),
          () => '',
        );
        return table.split('\n').find((line) => line.startsWith('cairn,one,')) ?? '';
      };
      await expect.poll(checked).toMatch(/,(UP|DOWN),.*,L7\w+,/);
      expect(await checked()).toMatch(/,UP,.*,L7OK,200,/);
    } finally {
      child.kill();
      await exited;
    }
  });
});
