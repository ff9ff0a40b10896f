import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { create, fromBinary, type MessageInitShape, toBinary, toJsonString } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { unrestrictedPrincipal } from '../../../../src/api/auth/principal.js';
import { unwatched } from '../../../../src/api/auth/revocation-watch.js';
import { createProtocolListener } from '../../../../src/api/listener/protocol-listener.js';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { sleep, systemClock } from '../../../../src/base/clock.js';
import { hashHex } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { connectionLimits } from '../../../../src/base/limits/connection.js';
import { kib, mib } from '../../../../src/base/units.js';
import { NegotiateBlobsRequestSchema, NegotiateBlobsResponseSchema } from '../../../../src/gen/zako/v1/cas/cas_pb.js';
import { UploadRequestSchema } from '../../../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { startTeams, type Teams } from '../../../support/access/teams.js';
import { useAuthority } from '../../../support/network/certificates.js';
import { openCall, type RawCall } from '../../../support/protocols/web-socket-call.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { serve } from '../../../support/servers/served.js';
import { listenerDeps } from '../../../support/servers/stream-memory.js';
import { DelayedStore } from '../../../support/stores/delayed-store.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { type GivenDeps, startRpcServer } from '../../rpc/rpc-server.js';

const upload = '/zako.v1.transport.Transport/Upload';
const negotiate = '/zako.v1.cas.ContentAddressableStorage/NegotiateBlobs';
let count = 0;

const newBlob = (bytes: number) => Buffer.alloc(bytes, `the blob ${++count}.`);
const digestOf = (blob: Uint8Array) => ({ blake3: digestBlob(blob).hash, sizeBytes: BigInt(blob.length) });
const question = (...blobs: Uint8Array[]) =>
  toBinary(NegotiateBlobsRequestSchema, create(NegotiateBlobsRequestSchema, { blobDigests: blobs.map(digestOf) }));

/** Sends the requests of an upload, without their end. */
function sendBlob(call: RawCall, blob: Uint8Array, chunkBytes = mib): void {
  const send = (init: MessageInitShape<typeof UploadRequestSchema>) => {
    const encode = call.webSocket.protocol.endsWith('json') ? toJsonString : toBinary;
    call.sendRequest(Buffer.from(encode(UploadRequestSchema, create(UploadRequestSchema, init))));
  };
  send({ payload: { case: 'metadata', value: { digest: digestOf(blob) } } });
  for (let at = 0; at < blob.length; at += chunkBytes)
    send({ payload: { case: 'chunk', value: blob.subarray(at, at + chunkBytes) } });
}

function store(call: RawCall, blob: Uint8Array, chunkBytes?: number): Promise<string> {
  sendBlob(call, blob, chunkBytes);
  call.webSocket.send('C');
  return call.outcome();
}

async function open(...args: Parameters<typeof openCall>): Promise<RawCall> {
  const call = await openCall(...args);
  onTestFinished(() => call.webSocket.terminate());
  return call;
}

async function begin(...args: Parameters<typeof openCall>): Promise<RawCall> {
  const call = await open(...args);
  call.sendHeaders();
  return call;
}

describe.each([
  { workers: 0, fastPath: false },
  { workers: 1, fastPath: true },
  { workers: 1, fastPath: false },
  { workers: 1, fastPath: false, http2: 'node' as const },
])('with %o', (settings) => {
  let directory: string;
  let teams: Teams;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-web-socket-'));
    teams = await startTeams(directory, settings);
  });
  afterAll(async () => {
    await teams.close();
    await rm(directory, { recursive: true });
  });

  async function signed(path: string, { token = teams.root.token, format = 'proto' } = {}): Promise<RawCall> {
    const call = await open(teams.url + path, {}, format);
    call.sendHeaders({ authorization: `Bearer ${token}` });
    return call;
  }
  const read = (blob: Uint8Array) => teams.root.get(`/blobs/${hashHex(digestBlob(blob).hash)}`);

  it.each([
    ['proto', 3 * mib + 1, mib],
    ['proto', 3000, 7],
    ['json', mib, 300_000],
  ])('stores a blob in %s, of %i bytes in messages of %i', async (format, bytes, chunkBytes) => {
    const blob = newBlob(bytes);
    expect(await store(await signed(upload, { format }), blob, chunkBytes)).toBe('ok');
    expect((await read(blob)) === blob.toString()).toBe(true);
    expect(await store(await signed(upload, { format }), blob, chunkBytes)).toBe('AlreadyExists');
  });

  it('responds to each request before the next, and then closes', async () => {
    const call = await signed(negotiate);
    const closed = once(call.webSocket, 'close');
    const responses = call.responses();
    for (const length of [1, 1000]) {
      call.sendRequest(question(...Array.from({ length }, () => newBlob(20))));
      const { value } = await responses.next();
      expect(fromBinary(NegotiateBlobsResponseSchema, value).missingBlobDigests).toHaveLength(length);
    }
    call.webSocket.send('C');
    expect((await responses.next()).done).toBe(true);
    expect((await closed)[0]).toBe(1000);
  });

  it.each(['close', 'terminate'] as const)('stores nothing after %s without C', async (cut) => {
    const blob = newBlob(1000);
    const call = await signed(upload);
    sendBlob(call, blob);
    await sleep(systemClock, 100);
    call.webSocket[cut]();
    await sleep(systemClock, 200);
    expect(await read(blob)).toBe(404);
  });

  it('stores nothing after a reset over HTTP/2 either, which takes the same route', async () => {
    const session = connect(teams.url);
    onTestFinished(() => session.destroy());
    const cut = new AbortController();
    const headers = { ':method': 'PUT', ':path': '/cache/team/cut', authorization: `Bearer ${teams.root.token}` };
    session
      .request(headers, { signal: cut.signal })
      .on('error', () => {})
      .write('the first half');
    await sleep(systemClock, 200);
    cut.abort();
    await sleep(systemClock, 200);
    expect(await teams.root.get('/cache/team/cut')).toBe(404);
  });

  it('refuses callers that may not write, also while they send', async () => {
    const { token } = await teams.add('reader', ['reader']);
    expect(await store(await begin(teams.url + upload), newBlob(4 * mib))).toBe('Unauthenticated');
    expect(await store(await signed(upload, { token }), newBlob(100))).toBe('PermissionDenied');
  });

  it('refuses the handshake of a foreign page', async () => {
    await expect(open(teams.url + upload, { origin: 'https://other.example' })).rejects.toThrow('403');
  });

  it.each([
    [`${negotiate}?connect-timeout-ms=1`, 'DeadlineExceeded'],
    [`${negotiate}?connect-timeout-ms=%0A`, 'InvalidArgument'],
    ['/cairn.v1.BlobService/Stat', 'Unimplemented'],
    ['/cairn.v1.BlobService/Absent', 'Unimplemented'],
  ])('ends %s with %s', async (path, code) => {
    expect(await (await signed(path)).outcome()).toBe(code);
  });
});

async function start(given: GivenDeps = {}) {
  const server = await startRpcServer(given);
  onTestFinished(async () => {
    await server.stop();
    expect(server.errors).toEqual([]);
    await expect.poll(() => server.deps.messageBudget.takenBytes).toBe(0);
  });
  return server;
}

it.each([
  [['']],
  [['C']],
  [[Buffer.from('M[]')]],
  [['M{']],
  [['M{}']],
  [['M[["authorization"]]']],
  [['M[["authorization","a\\nb"]]']],
  [['M[]', 'M[]']],
  [['M[]', 'B{}']],
  [['M[]', 'Cx']],
])('refuses the messages %j', async (messages) => {
  const call = await open((await start()).baseUrl + negotiate);
  for (const message of messages) call.webSocket.send(message);
  expect(await call.outcome()).toBe('InvalidArgument');
});

it.each([
  { options: { mask: false }, code: 1002 },
  { options: { binary: false }, code: 1007 },
])('closes with $code after an invalid frame', async ({ options, code }) => {
  const { webSocket } = await begin((await start()).baseUrl + negotiate);
  webSocket.send(Buffer.alloc(200_000, 0xff), options);
  expect((await once(webSocket, 'close'))[0]).toBe(code);
});

it('opens no call at a path that is not a method, or with another subprotocol', async () => {
  const { baseUrl } = await start();
  await expect(open(`${baseUrl}/blobs`)).rejects.toThrow('404');
  await expect(open(baseUrl + upload, {}, 'xml')).rejects.toThrow('405');
});

it("takes only the caller's own headers from the first message", async () => {
  const names = ['authorization', 'cairn-copies', 'x-forwarded-for', 'cookie', 'x-cairn-node', 'cairn-compression'];
  const seen = Promise.withResolvers<unknown[]>();
  const { baseUrl } = await start({
    admit(_method, header) {
      seen.resolve(names.map((name) => header.get(name)));
      return unrestrictedPrincipal;
    },
  });
  const call = await open(baseUrl + upload, { headers: { 'x-forwarded-for': 'proxy', authorization: 'browser' } });
  call.sendHeaders(Object.fromEntries(names.map((name) => [name, 'page'])));
  expect(await seen.promise).toEqual(['page', 'page', 'proxy', null, null, null]);
});

describe('limits', () => {
  it.each([true, false])('the length of the first message; complete: %s', async (fin) => {
    const call = await open((await start()).baseUrl + upload);
    call.webSocket.send('M[]'.padEnd(17 * kib), { fin });
    expect(await call.outcome()).toBe('ResourceExhausted');
  });

  it('the time until the first message', async () => {
    lowerLimits(connectionLimits, { anonymousStallMillisecondsMax: 10 });
    expect(await (await open((await start()).baseUrl + upload)).outcome()).toBe('DeadlineExceeded');
  });

  it("a message by its method's limit, before its end", async () => {
    const call = await begin((await start()).baseUrl + negotiate);
    call.webSocket.send(Buffer.alloc(9 * mib, 'B'), { fin: false });
    expect(await call.outcome()).toBe('ResourceExhausted');
  });

  it('the time for a message of a stream that may be idle', async () => {
    lowerLimits(connectionLimits, { stalledBodyMillisecondsMax: 50 });
    const call = await begin((await start()).baseUrl + negotiate);
    call.webSocket.send(Buffer.alloc(mib, 'B'), { fin: false });
    expect(await call.outcome()).toBe('DeadlineExceeded');
  });

  it('incomplete messages by the budget, and lets the next one wait for it', async () => {
    const messageBudget = new ByteBudget(16 * mib);
    const { baseUrl } = await start({ messageBudget });
    const stalled = await begin(baseUrl + upload);
    stalled.webSocket.send(Buffer.alloc(6 * mib, 'B'), { fin: false });
    await expect.poll(() => messageBudget.takenBytes).toBeGreaterThan(5 * mib);
    const storing = store(await begin(baseUrl + upload), newBlob(mib));
    await expect.poll(() => messageBudget.waitersCount).toBe(1);
    stalled.webSocket.terminate();
    expect(await storing).toBe('ok');
  });

  it.each(['admission', 'disk'])('what it reads while it waits for the %s', async (obstacle) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const { baseUrl, deps } = await start(
      obstacle === 'disk'
        ? { store: new DelayedStore(new MemoryStore(), { write: () => promise }) }
        : { admit: () => promise.then(() => unrestrictedPrincipal) },
    );
    const call = await begin(baseUrl + upload);
    const storing = store(call, newBlob(40 * mib));
    await sleep(systemClock, 500);
    expect(call.webSocket.bufferedAmount).toBeGreaterThan(0);
    expect(deps.messageBudget.takenBytes).toBeLessThanOrEqual(obstacle === 'disk' ? 2 * mib : 0);
    resolve();
    expect(await storing).toBe('ok');
  });
});

it.each([true, false])('ends the call of a revoked caller; fast path: %s', async (withFastPath) => {
  const revoke = Promise.withResolvers<(reason: unknown) => void>();
  const watchRevocation: GivenDeps['watchRevocation'] = (_principal, _permission, end) => {
    revoke.resolve(end);
    return unwatched;
  };
  const call = await begin((await start({ withFastPath, watchRevocation })).baseUrl + negotiate);
  (await revoke.promise)(new CairnError('unauthenticated', 'revoked'));
  expect(await call.outcome()).toBe('Unauthenticated');
});

it.each([upload, negotiate])('lets only a finite transfer outlast an outage of the metadata: %s', async (path) => {
  const isEndless = Promise.withResolvers<boolean>();
  const watchRevocation: GivenDeps['watchRevocation'] = (_principal, _permission, _end, options) => {
    isEndless.resolve(options?.isEndless ?? false);
    return unwatched;
  };
  await begin((await start({ watchRevocation })).baseUrl + path);
  expect(await isEndless.promise).toBe(path === negotiate);
});

it("pings an idle call within a proxy's timeout, and leaves no timer behind", async () => {
  const [clock, begun] = [new ManualClock(), Promise.withResolvers<void>()];
  const listener = createProtocolListener({
    ...listenerDeps(),
    clock,
    webSockets: { admits: () => true, messageBudget: new ByteBudget(mib) },
    handler(_request, response) {
      response.writeContinue();
      begun.resolve();
    },
  });
  onTestFinished(listener.drain);
  const { port } = await listener.listen({ host: '127.0.0.1', port: 0 });
  const { webSocket } = await begin(`http://127.0.0.1:${port}${negotiate}`);
  await begun.promise;
  for (let round = 0; round < 20; round++) {
    clock.advance(30_000);
    await once(webSocket, 'ping');
  }
  webSocket.close();
  await expect.poll(() => clock.waiting).toBe(0);
});

describe('a server without accounts', () => {
  const authority = useAuthority();

  it('finishes a call over TLS while it drains', async () => {
    const { server, url } = await serve(new MemoryStore(), {
      tls: { clientCa: undefined, ...authority.server },
      drainMilliseconds: 60_000,
    });
    const call = await begin(url + upload, { ca: authority.trusted, origin: url });
    sendBlob(call, newBlob(3 * mib));
    await sleep(systemClock, 100);
    const closing = server.close();
    call.webSocket.send('C');
    expect(await call.outcome()).toBe('ok');
    await closing;
  });

  it('ends an idle call when the drain is over', async () => {
    const { server, url } = await serve(new MemoryStore(), { drainMilliseconds: 200 });
    const call = await begin(url + negotiate);
    const responses = call.responses();
    call.sendRequest(question(newBlob(20)));
    await responses.next();
    await server.close();
    await expect(responses.next()).rejects.toThrow('[unavailable]');
  });
});
