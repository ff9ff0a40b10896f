import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer, type Server as TcpServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { systemRandom } from '../../../src/base/random.js';
import { connect } from '../../../src/client/connect.js';
import { HttpCaller, type HttpCallerOptions } from '../../../src/client/files/http-caller.js';
import { textOf } from '../../../src/client/files/read-body.js';
import { wasNeverSent } from '../../../src/client/transport/connection-failure.js';
import { useAuthority } from '../../support/network/certificates.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const authority = useAuthority();
const open: { close(): unknown }[] = [];
afterEach(() => {
  for (const each of open.splice(0)) each.close();
});

async function portOf(server: TcpServer): Promise<number> {
  open.push(server.listen(0, '127.0.0.1'));
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

const addressOf = async (respond: RequestListener) => `127.0.0.1:${await portOf(createServer(respond))}`;

describe('a GET', () => {
  function callerOf(addresses: readonly string[], options: Partial<HttpCallerOptions> = {}): HttpCaller {
    const timeouts = { connectTimeoutMilliseconds: 240_000, timeoutMilliseconds: 240_000 };
    const few = { maxConnections: 2, retryCount: 0, retryIntervalMilliseconds: 1 };
    const caller = new HttpCaller({ ...timeouts, ...few, addresses, ...options }, systemClock, systemRandom);
    open.push(caller);
    return caller;
  }
  const get = { method: 'GET', path: '/a?b=c', isIdempotent: true } as const;

  it('sends its path, headers and credentials', async () => {
    const address = await addressOf(({ url, headers: { authorization, range } }, response) => {
      response.writeHead(206, { 'content-range': 'bytes 0-3/8' }).end(JSON.stringify([url, authorization, range]));
    });
    const { status, headers, body } = await callerOf([`http://${address}/below`], { token: 't' }).call({
      ...get,
      headers: { range: 'bytes=0-3' },
    });
    expect([status, headers['content-range']]).toEqual([206, 'bytes 0-3/8']);
    expect(JSON.parse(await textOf(body))).toEqual(['/below/a?b=c', 'Bearer t', 'bytes=0-3']);
  });

  it('fails with the error from the server', async () => {
    const address = await addressOf((_request, response) => {
      response.writeHead(404).end('{"code":1002,"message":"no such file","error":"FILE_NOT_FOUND","details":{}}');
    });
    const failure = callerOf([address]).call(get);
    await expect(failure).rejects.toMatchObject({
      code: 'not_found',
      message: expect.stringContaining('no such file'),
    });
  });

  it('fails over if the connection is refused or times out', async () => {
    const gone = createServer();
    const closedPort = `127.0.0.1:${await portOf(gone)}`;
    gone.close();
    const silent = await addressOf(() => {});
    const good = await addressOf((_request, response) => response.end('good'));
    // On a busy machine, the short timeout can also hit the last server.
    const failOver = () => callerOf([closedPort, silent, good], { timeoutMilliseconds: 50 }).call(get);
    await expect.poll(async () => textOf((await failOver()).body)).toBe('good');
    expect(await callerOf([silent], { timeoutMilliseconds: 50 }).call(get).catch(errorCode)).toBe('timeout');
    expect(await callerOf([closedPort]).call(get).catch(String)).toContain('refused');
  });

  it.each([
    { reason: 'not_started', want: 200 },
    { reason: '', want: 'unavailable' },
  ])('that is not idempotent gets $want after a 503 with the reason "$reason"', async ({ reason, want }) => {
    const cutOff = await addressOf((_request, response) => {
      response.writeHead(503, { 'cairn-error': 'unavailable', 'cairn-error-reason': reason });
      response.end('{"code":3001,"message":"no leader"}');
    });
    const good = await addressOf((_request, response) => response.end());
    const calling = callerOf([cutOff, good]).call({ ...get, isIdempotent: false });
    expect(await calling.then(({ status }) => status, errorCode)).toBe(want);
  });

  it('is canceled by its signal and by close', async () => {
    const address = await addressOf((_request, response) => {
      response.write('first');
    });
    const caller = callerOf([address]);
    const stop = new AbortController();
    const [aborted, closed] = [await caller.call({ ...get, signal: stop.signal }), await caller.call(get)];
    stop.abort();
    await expect(textOf(aborted.body)).rejects.toThrow();
    caller.close();
    await expect(textOf(closed.body)).rejects.toThrow();
    const { body } = await caller.call(get);
    body.destroy();
  });

  it('streams a large response with backpressure, with and without TLS', async () => {
    const bytes = seededRandom(1).bytes(24 << 20);
    const responses: ServerResponse[] = [];
    const respond: RequestListener = (_request, response) => responses.push(response.end(bytes));
    const { cert, key } = authority.server;
    const secure = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, respond);
    for (const [server, scheme] of [
      [createServer(respond), 'http'],
      [secure, 'https'],
    ] as const) {
      const address = `${scheme}://localhost:${await portOf(server)}`;
      const { body } = await callerOf([address], { ca: readFileSync(authority.ca) }).call(get);
      await expect.poll(() => body.readableLength).toBeGreaterThan(0);
      await sleep(100);
      expect(responses.at(-1)!.writableFinished).toBe(false);
      const pieces: Uint8Array[] = [];
      for await (const piece of body) pieces.push(piece);
      expect(Buffer.concat(pieces).equals(bytes)).toBe(true);
    }
  });

  it('trusts the configured CA, and decompresses the response', async () => {
    const { cert, key } = authority.server;
    const server = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_request, response) => {
      response.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('film'));
    });
    const address = `https://localhost:${await portOf(server)}`;
    const { body } = await callerOf([address], { ca: readFileSync(authority.ca) }).call(get);
    expect(await textOf(body)).toBe('film');
    expect(await callerOf([address]).call(get).catch(String)).toContain('signed by an unknown CA');
  });
});

describe('a server that accepts connections but never finishes the TLS handshake', () => {
  it('is left after the connect timeout, even by a stream that can be sent only once', async () => {
    const clock = new ManualClock();
    const timers = vi.spyOn(systemClock, 'after').mockImplementation((delay, callback) => clock.after(delay, callback));
    onTestFinished(() => timers.mockRestore());
    const frozen = createTcpServer((socket) => socket.on('error', () => {}).once('data', () => clock.advance(5000)));
    const good = await addressOf((request, response) => request.pipe(response));
    const caller = new HttpCaller(
      {
        addresses: [`https://127.0.0.1:${await portOf(frozen)}`, good],
        connectTimeoutMilliseconds: 5000,
        timeoutMilliseconds: 3_600_000,
        maxConnections: 1,
        retryCount: 0,
        retryIntervalMilliseconds: 1,
      },
      clock,
      systemRandom,
    );
    open.push(caller);
    async function* body() {
      yield Buffer.from('text');
    }
    const response = await caller.call({ method: 'POST', path: '/', body: body(), isIdempotent: false });
    expect(await textOf(response.body)).toBe('text');
  });

  it('has received no RPC', async () => {
    const port = await portOf(createTcpServer((socket) => socket.on('error', () => {}).resume()));
    const client = connect(`https://127.0.0.1:${port}`, { connectTimeoutMilliseconds: 50, retryCount: 0 });
    open.push(client);
    expect(await (await client.accounts()).self().catch(wasNeverSent)).toBe(true);
  });
});
