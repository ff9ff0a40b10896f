// The cost of small or stalled requests to a real server with accounts is bounded, and does not affect other callers.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { anonymousRequestsByAddressCountMax } from '../../src/api/auth/anonymous-requests.js';
import { errorMessageCharactersMax } from '../../src/api/common/error-map.js';
import { encodeHeader } from '../../src/api/lmof/header.js';
import { messageTypes } from '../../src/api/lmof/message-types.js';
import { callLimits } from '../../src/base/limits/call.js';
import { protocolLimits } from '../../src/base/limits/protocol.js';
import { envelopeOf } from '../../src/base/network/envelope.js';
import { basic, password } from '../support/access/accounts.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';

const unknownFields = (bytes: number) => Buffer.alloc(bytes, '\x78\0');
const json = { 'content-type': 'application/json' };
const root = { authorization: basic('root') };

describe.each([0, 1])('a server with %i workers', (workers) => {
  let data: string;
  let server: CairnServerProcess;
  const sessions: ClientHttp2Session[] = [];

  const post = (path: string, headers: Record<string, string>, body: string | Uint8Array) =>
    fetch(server.url + path, { method: 'POST', headers, body: Buffer.from(body) });

  function open(initialWindowSize = 65_535): ClientHttp2Session {
    sessions.push(connect(server.url, { settings: { initialWindowSize } }).on('error', () => {}));
    return sessions.at(-1)!;
  }

  function call(session: ClientHttp2Session, path: string, headers = {}): ClientHttp2Stream {
    const head = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...headers };
    return session.request(head).on('error', () => {});
  }

  /** Expects a Trailers-Only response. */
  async function grpcStatus(path: string, envelope: Uint8Array, headers = {}): Promise<string> {
    const [trailers] = await once(call(open(), path, headers).end(envelope).resume(), 'response');
    return `${trailers['grpc-status']} ${trailers['grpc-message']}`;
  }

  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'cairn-limits-'));
    server = await startCairnServer(['--data', data, '--workers', `${workers}`], { ownProcess: workers > 0 });
    const account = JSON.stringify({ username: 'root', password, roles: ['ROLE_ADMIN'] });
    expect((await post('/cairn.v1.AccountService/CreateUser', json, account)).status).toBe(200);
  });
  afterEach(() => {
    for (const session of sessions.splice(0)) session.destroy();
  });
  afterAll(async () => {
    await server.stop();
    await rm(data, { recursive: true });
    expect(server.stderr()).not.toContain('"level":50');
  });

  it.each([
    { method: 'grpc.health.v1.Health/Check', bytes: 4 << 20, exceeds: '8192 bytes' },
    { method: 'cairn.v1.AccountService/Login', bytes: 1000, exceeds: '64 fields' },
    { method: 'cairn.v1.BlobService/List', bytes: 4 << 20, exceeds: '262144 bytes' },
    { method: 'cairn.v1.BlobService/FindMissing', bytes: 4 << 20, exceeds: '262144 fields' },
    { method: 'cairn.v1.BlobService/BatchWrite', bytes: 4 << 20, exceeds: '524288 fields' },
  ])('refuses gzip of tiny fields to $method: more than $exceeds', async ({ method, bytes, exceeds }) => {
    const body = gzipSync(unknownFields(bytes));
    const response = await post(
      `/${method}`,
      { ...root, 'content-type': 'application/proto', 'content-encoding': 'gzip' },
      body,
    );
    expect(await response.json()).toEqual({ code: 'resource_exhausted', message: expect.stringContaining(exceeds) });
    const status = await grpcStatus(`/${method}`, envelopeOf(body, 1), { ...root, 'grpc-encoding': 'gzip' });
    expect(status).toMatch(new RegExp(`^8 .*${exceeds}`));
  });

  it('accepts a login with the longest password, however JSON escapes it', async () => {
    const body = `{"username": "root", "password": "${'\\u00e4'.repeat(protocolLimits.passwordCharactersMax)}"}`;
    expect(await (await post('/cairn.v1.AccountService/Login', json, body)).json()).toMatchObject({
      code: 'unauthenticated',
    });
  });

  it('refuses a JSON body of the file API with very many values', async () => {
    const body = `{"file_ids": [${'[],'.repeat(100_000)}[]]}`;
    expect(await (await post('/api/v1/files/stored', { ...root, ...json }, body)).text()).toContain(
      'at most 65536 values',
    );
  });

  it('quotes a bounded prefix of a long name, even one that is not valid Unicode', async () => {
    const check = '/grpc.health.v1.Health/Check';
    const body = JSON.stringify({ service: '😀'.repeat(1500) });
    const { code, message } = (await (await post(check, json, body)).json()) as Record<string, string>;
    expect([code, message!.length]).toEqual(['not_found', errorMessageCharactersMax]);
    for (const shift of ['', 'x']) {
      const shifted = Buffer.from(JSON.stringify({ service: shift + '😀'.repeat(1500) }));
      const status = await grpcStatus(check, envelopeOf(shifted), { 'content-type': 'application/grpc+json' });
      expect(status).toMatch(/^5 there is no service/);
      expect(status.length).toBeLessThan(8000);
    }
  });

  it.each(['grpc.health.v1.Health/Check', 'grpc.reflection.v1.ServerReflection/ServerReflectionInfo'])(
    'refuses JSON to %s whose error would quote half of a character',
    async (method) => {
      const envelope = envelopeOf(Buffer.from('{"a": 😀}'));
      expect(await grpcStatus(`/${method}`, envelope, { 'content-type': 'application/grpc+json' })).toMatch(/^3 /);
    },
  );

  it.each([
    {
      name: 'health watches',
      begin: (session: ClientHttp2Session) =>
        call(session, '/grpc.health.v1.Health/Watch').end(envelopeOf(new Uint8Array(0))),
    },
    {
      name: 'unfinished logins',
      begin(session: ClientHttp2Session) {
        const stream = call(session, '/cairn.v1.AccountService/Login');
        stream.write(Uint8Array.of(0));
        return stream;
      },
    },
    {
      name: 'responses that are not read',
      begin: (session: ClientHttp2Session) => session.request({ ':path': '/healthz' }).on('error', () => {}),
    },
  ])('keeps a bounded number of $name for callers without credentials, and serves all others', async ({ begin }) => {
    const excess = 44;
    const count = anonymousRequestsByAddressCountMax + excess;
    const both = [open(0), open(0)];
    let endedCount = 0;
    for (let index = 0; index < count; index++)
      begin(both[index % 2]!)
        .resume()
        .on('close', () => endedCount++);
    await expect.poll(() => endedCount).toBeGreaterThanOrEqual(excess);
    expect((await fetch(`${server.url}/healthz`)).status).toBe(200);
    const login = JSON.stringify({ username: 'root', password });
    expect((await post('/cairn.v1.AccountService/Login', json, login)).status).toBe(200);
    expect((await post('/blobs', root, new Uint8Array(500_000))).ok).toBe(true);
  });

  it('refuses a long LMOF login at its header', async () => {
    const socket = connectTcp(Number(new URL(server.url).port), '127.0.0.1');
    const length = BigInt(callLimits.publicMessage.bytesMax + 1);
    socket.write(encodeHeader({ version: 1, type: messageTypes.AUTH_REQUEST, length, requestId: 1n }));
    expect((await buffer(socket)).toString()).toContain(`at most ${callLimits.publicMessage.bytesMax} bytes`);
  });
});
