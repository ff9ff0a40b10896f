// A server with workers, in its own process: what the workers share, what they forward to the main thread, and how they
// stop.

import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { connect as connectHttp2, constants } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { unrestrictedPrincipal } from '../../src/api/auth/principal.js';
import { type UploadPeers, UploadRouter } from '../../src/api/uploads/upload-router.js';
import { systemClock } from '../../src/base/clock.js';
import { formatHash, hashHex } from '../../src/base/digest.js';
import { connect as connectClient } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { openStorage } from '../../src/server/backend/open-storage.js';
import { serverConfig } from '../../src/server/config/config.js';
import { RequestWorkers, type RequestWorkersDeps, workerStartsCountMax } from '../../src/server/request-workers.js';
import { startServer } from '../../src/server/server.js';
import { newSharedNumbers } from '../../src/server/threads/shared-numbers.js';
import type { SharedGateways, Sharing } from '../../src/server/threads/worker-services.js';
import { workerTickMilliseconds } from '../../src/server/threads/worker-watch.js';
import { openAuthorizer } from '../support/access/open-authorizer.js';
import { flipInLog } from '../support/disk/damage-blobs.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { killWorker, mortalWorkers } from '../support/processes/mortal-workers.js';
import { RawHttp2, request as rawRequest } from '../support/protocols/raw-http2.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../support/stores/local-store.js';

const random = seededRandom(11);
const small = random.bytes(3000);
const large = random.bytes(300_000);

let directory: string;
let server: CairnServerProcess;

function pathOf(bytes: Uint8Array): string {
  return `/blobs/${hashHex(digestBlob(bytes).hash)}`;
}

/** Uses a new connection, so that any worker may get the request. */
function ask(bytes: Uint8Array, method: string, body?: Uint8Array): Promise<Response> {
  return fetch(server.url + pathOf(bytes), { method, headers: { connection: 'close' }, ...(body && { body }) });
}

function formOf(bytes: Uint8Array): FormData {
  const form = new FormData();
  form.set('file', new Blob([Buffer.from(bytes)], { type: 'video/mp4' }), 'film');
  return form;
}

async function upload(bytes: Uint8Array): Promise<{ file_id: string }> {
  const reply = await fetch(`${server.url}/api/v1/files`, { method: 'POST', body: formOf(bytes) });
  expect(reply.status).toBe(200);
  return ((await reply.json()) as { data: { file_id: string } }).data;
}

/** Sums a metric over its labels. */
async function counted(metric: string, labels: string): Promise<number> {
  const text = await (await fetch(`${server.url}/metrics`)).text();
  const lines = text.split('\n').filter((line) => /^\w+/.exec(line)?.[0] === metric && line.includes(labels));
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

describe('workers', () => {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-workers-'));
    server = await startCairnServer(['--data', directory, '--workers', '2', '--drain-seconds', '5']);
  });
  afterEach(async () => {
    await server.stop();
    await rm(directory, { recursive: true, force: true });
  });

  it("immediately see each other's acknowledged writes, and share their metrics", async () => {
    for (let round = 0; round < 8; round++) {
      const bytes = round % 2 === 0 ? random.bytes(100 + round) : random.bytes(100_000 + round);
      expect((await ask(bytes, 'PUT', bytes)).status).toBe(201);
      const replies = await Promise.all([1, 2, 3, 4].map(() => ask(bytes, 'GET')));
      for (const reply of replies) expect(Buffer.from(await reply.arrayBuffer()).equals(bytes)).toBe(true);
      expect((await ask(bytes, 'DELETE')).status).toBe(204);
      expect((await Promise.all([1, 2, 3, 4].map(() => ask(bytes, 'HEAD')))).map(({ status }) => status)).toEqual([
        404, 404, 404, 404,
      ]);
    }
    expect(await counted('cairn_calls_total', 'method="GET /blobs/{hash}"')).toBe(32);
    expect(await counted('cairn_store_operation_duration_seconds_count', 'operation="write"')).toBe(8);
  });

  it('serve HTTP/1.0 without chunked encoding, and need no Host for health checks', async () => {
    for (const path of ['/healthz', '/metrics']) {
      const socket = connect(Number(new URL(server.url).port), '127.0.0.1');
      socket.write(`GET ${path} HTTP/1.0\r\n\r\n`);
      const pieces: Buffer[] = [];
      for await (const piece of socket) pieces.push(piece as Buffer);
      const reply = Buffer.concat(pieces).toString();
      expect(reply).toMatch(/^HTTP\/1\.1 200 /);
      expect(reply).not.toMatch(/transfer-encoding/i);
    }
  });

  it('forward requests that have hop-by-hop headers', async () => {
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1');
    socket.write('GET /api/v1/files HTTP/1.1\r\nHost: localhost\r\nTrailer: x\r\nConnection: close\r\n\r\n');
    expect(await text(socket)).toMatch(/^HTTP\/1\.1 200 /);
    const raw = RawHttp2.open(Number(new URL(server.url).port));
    raw.send(rawRequest(1, { ':method': 'GET', ':path': '/healthz', 'http2-settings': 'AAMAAABk' }));
    await expect.poll(() => raw.body(1).toString() || raw.resets[1]).toContain('serving');
    raw.socket.destroy();
  });

  it.each(['FindMissing', 'List'])('send an early gRPC error of %s as Trailers-Only', async (method) => {
    const session = connectHttp2(server.url).on('error', () => {});
    const head = { ':method': 'POST', ':path': `/cairn.v1.BlobService/${method}`, 'content-type': 'application/grpc' };
    const [headers, flags] = await once(session.request(head).end(), 'response');
    session.destroy();
    expect([headers['grpc-status'], flags & constants.NGHTTP2_FLAG_END_STREAM]).toEqual(['12', 1]);
  });

  it('serve whole blobs or none while these are deleted and stored again', async () => {
    let stop = false;
    const seen = new Map<number, number>();
    const readers = [small, large, small, large].map(async (bytes) => {
      while (!stop) {
        const reply = await ask(bytes, 'GET');
        const body = Buffer.from(await reply.arrayBuffer());
        if (reply.status === 200) expect(body.equals(bytes)).toBe(true);
        seen.set(reply.status, (seen.get(reply.status) ?? 0) + 1);
      }
    });
    for (let round = 0; round < 12; round++) {
      for (const bytes of [small, large]) {
        expect((await ask(bytes, 'PUT', bytes)).status).toBe(201);
        expect((await ask(bytes, 'DELETE')).status).toBe(204);
      }
    }
    stop = true;
    await Promise.all(readers);
    expect([...seen.keys()].filter((status) => status !== 200 && status !== 404)).toEqual([]);
    expect(seen.get(200)).toBeGreaterThan(0);
  });

  it('treat a damaged blob as missing until it is uploaded again, and keep its remains for the file that references it', async () => {
    await upload(large);
    await flipInLog(directory, large);
    const broken = await ask(large, 'GET');
    expect([broken.status, await broken.text()]).toEqual([500, expect.not.stringContaining(directory)]);
    const heads = await Promise.all([1, 2, 3, 4].map(() => ask(large, 'HEAD')));
    expect(heads.map(({ status }) => status)).toEqual([404, 404, 404, 404]);
    expect((await ask(large, 'DELETE')).status).toBe(409);
    expect((await ask(large, 'PUT', large)).status).toBe(201);
    const whole = await Promise.all([1, 2, 3, 4].map(async () => (await ask(large, 'GET')).arrayBuffer()));
    for (const bytes of whole) expect(Buffer.from(bytes).equals(large)).toBe(true);
  });

  it('delete a blob that a file references only by force', async () => {
    await upload(small);
    expect((await ask(small, 'DELETE')).status).toBe(409);
    expect((await fetch(`${server.url}${pathOf(small)}?force=true`, { method: 'DELETE' })).status).toBe(204);
    expect((await ask(small, 'DELETE')).status).toBe(404);
  });

  it('leave nothing behind of uploads that do not match their digest', async () => {
    for (const bytes of [small, large]) {
      const other = Uint8Array.from(bytes, (byte) => byte ^ 1);
      expect((await ask(bytes, 'PUT', other)).status).toBe(400);
    }
    expect(await readdir(join(directory, 'temp'))).toEqual([]);
    expect(await counted('cairn_store_blobs', '')).toBe(0);
  });

  it("forward other requests with their caller's address, over both versions of HTTP", async () => {
    expect(await (await fetch(`${server.url}/healthz`)).json()).toEqual({ status: 'serving' });
    const session = connectHttp2(server.url);
    const stream = session.request({ ':path': '/healthz' });
    const [headers] = await once(stream, 'response');
    expect(headers[':status']).toBe(200);
    session.destroy();
    // This is shown only to local callers, so the main thread must know that this one is local.
    await ask(large, 'PUT', large);
    const name = `blake3:${hashHex(digestBlob(large).hash)}`;
    expect((await runCairn(['path', name, '--server', server.url])).stdout.trim()).toContain(join(directory, 'large'));
  });

  it('read files like the main thread, which looks them up', async () => {
    const { file_id: id } = await upload(large);
    const url = `${server.url}/api/v1/files/${id}`;
    const get = (headers: Record<string, string>, query = '') => fetch(url + query, { headers });
    const whole = await get({});
    expect(Buffer.from(await whole.arrayBuffer()).equals(large)).toBe(true);
    const range = await get({ range: 'bytes=70000-200000' });
    expect(range.status).toBe(206);
    expect(Buffer.from(await range.arrayBuffer()).equals(large.subarray(70_000, 200_001))).toBe(true);
    expect((await get({ 'if-none-match': whole.headers.get('etag')! })).status).toBe(304);
    expect((await fetch(url, { method: 'HEAD' })).headers.get('content-length')).toBe(`${large.length}`);
    const missing = await get({}, '?version=2');
    expect([missing.status, await missing.json()]).toEqual([404, expect.objectContaining({ error: 'FILE_NOT_FOUND' })]);
    expect((await fetch(url, { method: 'DELETE' })).status).toBe(200);
    expect((await get({})).status).toBe(404);
  });

  it('store short files like the main thread, which commits their names', async () => {
    const api = `${server.url}/api/v1`;
    const post = async (bytes: Uint8Array, query = '', headers: Record<string, string> = {}) => {
      const reply = await fetch(`${api}/files${query}`, { method: 'POST', body: formOf(bytes), headers });
      return { status: reply.status, ...((await reply.json()) as object) };
    };
    const { file_id } = await upload(new Uint8Array(0));
    const checksum = `sha256:${hash('sha256', small)}`;
    const chunks = [{ checksum, digest: formatHash(digestBlob(small).hash), size: small.length }];
    expect(await post(small)).toMatchObject({ data: { file_id, file_name: 'film', version: 2, chunks } });
    expect(await post(small, '?if_exists=fail')).toMatchObject({ status: 409, details: { file_id } });
    expect(await post(small, '', { 'if-none-match': '*' })).toMatchObject({ status: 412 });
    expect(await post(small, '', { 'cairn-copies': '2' })).toMatchObject({ status: 412 });
    const info = await (await fetch(`${api}/files/${file_id}/info`)).json();
    expect(info).toMatchObject({ data: { version: 2, content_type: 'video/mp4' } });

    const { data } = (await (await fetch(`${api}/nodes`)).json()) as { data: { nodes: { node_id: string }[] } };
    await fetch(`${api}/nodes/${data.nodes[0]!.node_id}/maintenance`, { method: 'POST' });
    expect(await post(small)).toMatchObject({ status: 503, message: expect.stringContaining('maintenance') });
  });

  it('store a short form whose bytes arrive in many pieces', async () => {
    const head = '--b\r\nContent-Disposition: form-data; name="file"; filename="slow"\r\n\r\n';
    const form = Buffer.concat([Buffer.from(head), small, Buffer.from('\r\n--b--')]);
    const headers = { 'content-type': 'multipart/form-data; boundary=b', 'content-length': form.length };
    const sending = request(`${server.url}/api/v1/files`, { method: 'POST', headers });
    const responded = once(sending, 'response');
    for (let at = 0; at < form.length; at += 400) {
      sending.write(form.subarray(at, at + 400));
      await sleep(20);
    }
    sending.end();
    const { data } = (await json((await responded)[0])) as { data: { file_id: string } };
    const stored = await fetch(`${server.url}/api/v1/files/${data.file_id}`);
    expect(Buffer.from(await stored.arrayBuffer()).equals(small)).toBe(true);
  });

  it('finish sending a file that is deleted meanwhile, and then release it', async () => {
    const bytes = random.bytes(48 << 20);
    const { file_id: id } = await upload(bytes);
    const { body } = await fetch(`${server.url}/api/v1/files/${id}`);
    const reader = body!.getReader();
    const pieces = [(await reader.read()).value!];
    expect((await fetch(`${server.url}/api/v1/files/${id}`, { method: 'DELETE' })).status).toBe(200);
    expect((await runCairn(['gc', '--server', server.url])).code).toBe(0);
    for (let next = await reader.read(); !next.done; next = await reader.read()) pieces.push(next.value);
    expect(Buffer.concat(pieces).equals(bytes)).toBe(true);
    await expect
      .poll(async () => {
        await runCairn(['gc', '--server', server.url]);
        return counted('cairn_store_blobs', '');
      })
      .toBe(0);
  });

  it('let requests in flight finish when the server stops, and accept no new ones', async () => {
    const bytes = random.bytes(32 << 20);
    await ask(bytes, 'PUT', bytes);
    const { port, hostname } = new URL(server.url);
    const socket = connect(Number(port), hostname);
    socket.write(`GET ${pathOf(bytes)} HTTP/1.1\r\nhost: ${hostname}:${port}\r\n\r\n`);
    await once(socket, 'readable');
    const stopped = server.stop('SIGTERM');
    await expect
      .poll(async () => {
        try {
          await fetch(`${server.url}/healthz`, { headers: { connection: 'close' } });
          return 'responded';
        } catch {
          return 'refused';
        }
      })
      .toBe('refused');
    let received = 0;
    for await (const piece of socket) {
      received += (piece as Buffer).length;
      if (received > bytes.length) break;
    }
    expect(received).toBeGreaterThan(bytes.length);
    expect(await stopped).toBe(0);
  });
});

it('tells the workers of a disk that was in trouble before they started', async () => {
  const listen = [{ protocol: 'all', host: '127.0.0.1', port: 0 }] as const;
  const config = serverConfig({ data: await testDirectory(), listen, logLevel: 'silent', workers: 1 });
  const server = await startServer(config, (deps) => {
    deps.serving.disk = 'stalled';
    return openStorage(deps);
  });
  onTestFinished(() => server.close());
  const { hash } = digestBlob(Buffer.from('a'));
  expect((await fetch(`${server.listeners[0]!.url}/blobs/${formatHash(hash)}`, { method: 'HEAD' })).status).toBe(503);
});

describe('a worker that dies', () => {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-workers-'));
    server = await startCairnServer(['--data', directory, '--workers', '1'], { ownProcess: true, env: mortalWorkers });
  });
  afterEach(async () => {
    await server.stop('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  });

  it('is replaced, logged and counted, and leaves no upload, hold or descriptor behind', async () => {
    const file = random.bytes(32 << 20);
    const { file_id: id } = await upload(file);
    await ask(small, 'PUT', small);
    const puts = () => counted('cairn_calls_total', 'method="PUT /blobs/{hash}"');
    expect(await puts()).toBe(1);
    // A stalled download holds its file, and a partial upload has a temporary file.
    const download = await fetch(`${server.url}/api/v1/files/${id}`);
    const unfinished = request(server.url + pathOf(file), { method: 'PUT' }).on('error', () => {});
    unfinished.write(file.subarray(0, 1 << 20));
    await expect.poll(() => readdir(join(directory, 'temp'))).toHaveLength(1);

    const descriptors: number[] = [];
    for (let round = 0; round < 3; round++) {
      await killWorker(server.url);
      const deaths = () => server.stderr().match(/"level":50.*a defect.*a worker has died/g);
      await expect.poll(deaths, { interval: 5 }).toHaveLength(round + 1);
      // This connection arrives while the replacement is starting.
      expect(Buffer.from(await (await ask(small, 'GET')).arrayBuffer()).equals(small)).toBe(true);
      if (process.platform === 'linux') descriptors.push((await readdir(`/proc/${server.child.pid}/fd`)).length);
    }
    // The count varies with the connections that are just closing.
    if (descriptors.length > 0) expect(descriptors[2]! - descriptors[0]!).toBeLessThan(6);
    await expect(download.arrayBuffer()).rejects.toThrow();
    expect(await readdir(join(directory, 'temp'))).toEqual([]);
    expect((await ask(large, 'PUT', large)).status).toBe(201);
    expect([await counted('cairn_worker_deaths_total', ''), await puts()]).toEqual([3, 2]);

    expect((await fetch(`${server.url}/api/v1/files/${id}`, { method: 'DELETE' })).status).toBe(200);
    await expect
      .poll(async () => {
        await runCairn(['gc', '--server', server.url]);
        return counted('cairn_store_blobs', '');
      })
      .toBe(2);
    expect(await server.stop()).toBe(0);
  });
});

describe('connections', () => {
  const open: Socket[] = [];
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-workers-'));
    server = await startCairnServer(['--data', directory, '--workers', '2', '--log-level', 'debug']);
  });
  afterEach(async () => {
    for (const socket of open.splice(0)) socket.destroy();
    await server.stop('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  });

  /** Opens a persistent connection, sends a request on it, and returns which worker served it. */
  async function workerOfNew(): Promise<string> {
    const { port, hostname } = new URL(server.url);
    const socket = connect(Number(port), hostname);
    open.push(socket);
    const path = pathOf(random.bytes(10));
    socket.write(`HEAD ${path} HTTP/1.1\r\nhost: ${hostname}:${port}\r\n\r\n`);
    await once(socket, 'data');
    const calls = () => [...server.stderr().matchAll(/"id":"(\d+)\.\w+","peer":"127.0.0.1:(\d+)"/g)];
    await expect.poll(() => calls().some(([, , from]) => Number(from) === socket.localPort)).toBe(true);
    return calls().find(([, , from]) => Number(from) === socket.localPort)![1]!;
  }

  it('go to the worker that has the fewest, and round-robin among ties', async () => {
    const workers: string[] = [];
    for (let i = 0; i < 6; i++) workers.push(await workerOfNew());
    const [first, second] = workers as [string, string];
    expect(workers).toEqual([first, second, first, second, first, second]);
    for (const at of [1, 3, 5]) {
      open[at]!.end();
      await once(open[at]!.resume(), 'close');
    }
    // The three remaining connections, and that of this request, which belongs to the second worker.
    await expect.poll(() => counted('cairn_connections', '')).toBe(4);
    expect([await workerOfNew(), await workerOfNew()]).toEqual([second, second]);
  });

  it('get trees, files and links from their worker, each in its latest version', async () => {
    const client = connectClient(server.url);
    onTestFinished(() => client.close());
    const source = await testDirectory();
    const read = async (path: string) =>
      (await fetch(new URL(path, server.url), { headers: { connection: 'close' } })).text();
    for (const content of ['first', 'the second']) {
      await upload(Buffer.from(content));
      await writeFile(join(source, 'a'), content);
      await client.sync(source, { name: 'site', cache: false });
      const link = await (await client.access()).createLink({ file: 'film' }, 3600);
      for (const path of ['/trees/@site/a', '/files/film', link.url]) expect(await read(path)).toBe(content);
    }
    expect(await read('/files/film?version=1')).toBe('first');
    expect(await read('/files/')).toContain('film');
    expect(await read('/files/none')).toContain('not_found');
    const ids = () => [...server.stderr().matchAll(/"id":"([\w.]+)".*"method":"GET \/(?:trees|files|links)\//g)];
    await expect.poll(() => ids().length).toBe(9);
    for (const [, id] of ids()) expect(id).toMatch(/^\d+\./);
  });
});

const noNames = () => Promise.reject(new Error('there are no names'));

/** The dependencies of one worker, over its own store. */
async function withDeps(body: (deps: Omit<RequestWorkersDeps, 'onFailure'>) => Promise<void>): Promise<void> {
  await withDirectory(async (data) => {
    const store = await openStoreIn(data);
    try {
      await body({
        config: serverConfig({ workers: 1 }),
        sharing: {
          store,
          retaining: store,
          numbers: newSharedNumbers(),
          sessions: {} as Sharing['sessions'],
          files: {
            find: noNames,
            findByName: noNames,
            listAfter: noNames,
            folder: noNames,
            digests: { ofIntact: noNames },
            deleteByName: noNames,
            deleteVersion: noNames,
            beginVersion: () => expect.unreachable(),
            hold: () => () => {},
          },
          readHolds: { take: async () => {}, end: async () => {} },
          treeNames: { find: noNames },
          links: { open: noNames },
          authorizer: openAuthorizer,
          admit: () => unrestrictedPrincipal,
          arePublic: async () => false,
          verifyNode: () => Promise.reject(new Error('there are no other nodes')),
          tokensWithClaims: async () => [],
          gateways: { uploads: new UploadRouter({} as UploadPeers, systemClock) } as SharedGateways,
          allPaths: [{ path: '/blobs/{hash}' }, { path: '/blobs' }],
          cluster: undefined,
          unrecord: undefined,
        },
        serving: { disk: 'ok' },
        forwardingSockets: ['nowhere'],
        logger: { error: () => {}, warn: () => {} },
        // Skips the pauses between starts.
        clock: {
          ...systemClock,
          after: (milliseconds, callback) =>
            systemClock.after(milliseconds === workerTickMilliseconds ? milliseconds : 0, callback),
        },
      });
    } finally {
      await store.close();
    }
  });
}

describe('a worker that fails', () => {
  it('leaves no request waiting, and ends the server only when no replacement starts', async () => {
    await withDeps(async (given) => {
      // Only the first thread starts.
      const script = `
        import { workerData } from 'node:worker_threads';
        if (Atomics.add(workerData.numbers.credentialGeneration, 0, 1) > 0) throw new Error('cannot start');
        workerData.port.postMessage([['notify', 'startup', 'ready', []]]);
        workerData.port.on('message', (messages) => {
          if (messages.some((message) => message[3] === 'snapshot')) throw new Error('a defect');
        });`;
      const failures: Error[] = [];
      const workers = await RequestWorkers.start({
        ...given,
        script: new URL(`data:text/javascript,${encodeURIComponent(script)}`),
        onFailure: (error) => failures.push(error),
      });
      expect((await workers.snapshots()).flat()).toEqual([]);
      await expect.poll(() => failures.map(({ message }) => message)).toEqual(['cannot start']);
      expect([workers.deathsCount, given.sharing.numbers.credentialGeneration[0]]).toEqual([
        1,
        1 + workerStartsCountMax,
      ]);
    });
  });

  it('returns its share of the budgets', async () => {
    await withDeps(async (given) => {
      const script = `
        import { workerData } from 'node:worker_threads';
        for (const name of ['budgetBytes', 'messageBytes']) {
          workerData.numbers[name][0] += 1000;
          workerData.shares[name][0] += 1000;
        }
        throw new Error('a defect');`;
      const { budgetBytes, messageBytes } = given.sharing.numbers;
      budgetBytes[0] = 7;
      const url = new URL(`data:text/javascript,${encodeURIComponent(script)}`);
      await expect(RequestWorkers.start({ ...given, script: url, onFailure: () => {} })).rejects.toThrow('a defect');
      expect([budgetBytes[0], messageBytes[0]]).toEqual([7, 0]);
    });
  });

  it('at startup is reported with its error', async () => {
    await withDeps(async (given) => {
      const script = `
        import { workerData } from 'node:worker_threads';
        const error = { code: 'unavailable', message: 'no such address' };
        workerData.port.postMessage([['notify', 'startup', 'failed', [error]]]);`;
      const failures: Error[] = [];
      const starting = RequestWorkers.start({
        ...given,
        script: new URL(`data:text/javascript,${encodeURIComponent(script)}`),
        onFailure: (error) => failures.push(error),
      });
      await expect(starting).rejects.toMatchObject({ code: 'unavailable', message: 'no such address' });
      expect(failures).toEqual([]);
    });
  });
});
